"""Campaigns: many runs defined in one file, with pass criteria (the gate). Built-in ones are the YAML files here.

| module | what |
|---|---|
| `campaign` | parses a campaign file and expands it into a list of runs (the plan) |
| `runner` | executes the plan and resumes it after an interruption |
| `jobs` | executes runs in parallel |
| `worker_pool`, `dask_cluster` | worker pools: local, or on a Dask cluster |
| `side_by_side` | how many runs on real clusters execute at once |
| `shrink_failures` | minimizes a campaign's failures within a time limit |
| `cluster_pool` | executes the candidates of shrinking in that way |
| `limits` | time and memory limits for simulated runs |
| `journal_entry` | one line of the journal `runs.jsonl` |
| `known_failures`, `recurrence` | earlier failures, and whether they still reproduce |
| `failure_rate` | confidence bounds on the failure rate |
| `expected_bugs` | which planted bugs the runs caught |
| `gate` | the conditions under which a campaign passes |
| `conclusion`, `tally` | the result and the criterion that decided it; counts of the runs |
| `markdown_summary`, `junit` | the result as Markdown and as JUnit's XML |
| `html_report` | the result as an HTML page |
| `matrix_labels` | labels such as `nodes=3` for the cells of a parameter matrix |
| `failover_trial` | measures a real cluster's failover and restart |
| `recovery_calibration` | measures how long a system takes to recover from a fault |
| `hunt_coverage` | which faults and workloads a hunt has covered |
| `display` | the progress on a terminal |
"""
