"""Storage: where runs are kept, and the files in a run directory (docs/formats.md).

| module | purpose |
|---|---|
| `store` | creates and finds the directories of runs and campaigns |
| `node_data` | bounds the data directories of real clusters that a store keeps |
| `provenance` | identifies the build that produced a run |
| `run_reader` | reads a run directory, even an incomplete one |
| `trace_file` | reads `trace.jsonl` |
| `history_cache` | `history.npz`, a columnar copy of the history |
| `shrunk` | `shrunk.json`, the result of shrinking |
"""
