"""Campaigns: many runs defined in one file, with pass criteria (the gate). Built-in ones are the YAML files here.

| module | what |
|---|---|
| `campaign` | parses a campaign file and expands it into a list of runs (the plan) |
| `conduct` | executes the plan and resumes it after an interruption |
| `jobs` | executes runs in parallel |
| `processes`, `dask_cluster` | worker pools: local, or on a Dask cluster |
| `limits` | time and memory limits for simulated runs |
| `journal_entry` | one line of the journal `runs.jsonl` |
| `known`, `recurrence` | earlier failures, and whether they still reproduce |
| `odds` | confidence bounds on the failure rate |
| `caught` | which planted bugs the runs caught |
| `gate` | the conditions under which a campaign passes |
| `summary`, `junit` | the result as Markdown and as JUnit's XML |
| `display` | the progress on a terminal |
"""
