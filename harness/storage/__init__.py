"""Storage: where runs are kept, and the files in a run directory (docs/formats.md).

| module | purpose |
|---|---|
| `store` | creates and finds the directories of runs and campaigns |
| `opening` | opens the store that a user has named |
| `node_data` | bounds the data directories of real clusters that a store keeps |
| `provenance` | identifies the build that produced a run |
| `gate_origin` | `change.txt`, the change to which the runs of a gate belong |
| `run_reader` | reads a run directory, even an incomplete one |
| `launch` | `launch.json`, the command and configuration files of a real node |
| `logs` | the nodes' log lines with their times, and the line templates of a campaign's runs |
| `stack_traces` | finds the stack traces in a log |
| `redaction` | removes secrets and local paths from text |
| `credentials`, `replacer` | find credentials by their context, and replace many strings at once |
| `secret_scan` | finds possible secrets in a finished archive |
| `user_files`, `archive` | the files that a run needs; packs them with the run, for another machine |
| `trace_file` | reads `trace.jsonl` |
| `history_cache` | `history.npz`, a columnar copy of the history |
| `shrunk` | `shrunk.json`, the result of shrinking |
| `experiments` | `experiments.json`, the replays of a failure without each type of fault |
"""
