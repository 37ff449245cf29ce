"""Campaigns: many runs defined in one file, with pass criteria (the gate). Built-in ones are the YAML files here.

| module | what |
|---|---|
| `campaign` | a campaign file, read and checked, and its plan: a list of runs |
| `conduct` | executes the plan and resumes it after an interruption |
| `jobs` | executes runs in parallel |
| `processes`, `dask_cluster` | worker pools: local, or on a Dask cluster |
| `limits` | the real time and memory that a simulated run may use |
| `journal_entry` | one line of the journal `runs.jsonl` |
| `known`, `recurrence` | failures that were seen before, and what became of them |
| `odds` | confidence bounds on the failure rate |
| `caught` | which planted bugs the runs caught |
| `gate` | the conditions under which a campaign passes |
| `summary`, `junit` | the result as Markdown and as JUnit's XML |
| `display` | the progress on a terminal |
"""
