"""Self-checks of the harness, which must pass before it reports a verdict.

| module | what |
|---|---|
| `ledger` | independent checksums of the recorded operations |
| `audit` | cross-checks the history, the requests, the trace and the checkers' coverage |
"""
