"""Shrinking: finding the smallest run that still fails, and generating a regression test from it.

| module | what |
|---|---|
| `search` | tries smaller runs in parallel and keeps the smallest that fails |
| `delta_debugging` | proposes smaller runs |
| `real_search`, `real_candidates` | the same two jobs for a failure on a real cluster |
| `regression` | writes the test |
| `experiments` | replays a failure without each type of fault |
"""
