"""Diagnosis: explains a failed run from its anomalies, its history and its trace. It returns data and plain text.

It states what the record shows. A cause comes only from experiments (harness/shrinking/experiments.py).

| module | purpose |
|---|---|
| `case` | the input: history, checker results, run metadata and the results of experiments |
| `findings` | the entry point: collects faults, roles and anomalies, and dates the worst anomaly |
| `headline` | the summary of a failure: guarantee, anomaly, events and cause |
| `console` | that summary as lines for a terminal |
| `verdict_summary`, `run_summary` | a verdict in one sentence, for a report and for a table of runs |
| `declared` | what checkers declare about their guarantees and anomalies |
| `operations`, `faults`, `roles` | the operations, the faults, and each node's roles over time |
| `recoveries` | dates the end of a kill or a pause by when its nodes ran again |
| `severity` | ranks anomalies, the worst first |
| `incidents` | locates each anomaly: witnesses, times and nodes |
| `damage`, `outages` | dates the damage by the affected writes, or by the successes around an outage |
| `nearby_faults` | the faults that are nearest in time to the damage |
| `anomaly_names`, `extent` | what an anomaly is called, and how often it occurred |
| `events`, `evidence`, `story` | words events, derives them from an anomaly's evidence, and chooses up to five |
| `cause` | what experiments showed, and which nodes were Byzantine |
| `recorded_steps` | in simulation: unsynced writes, and state that a restart changed |
| `message_flow` | prepares a run's messages for display |
| `leader_changes` | adds leadership changes to anomalies about lost or stale writes |
| `terms` | the one word that reports use for a client, and for an absent value |
| `untimed` | detects histories that have no times |
| `prose`, `event_descriptions` | values, times, numbers and trace events as plain text |
"""
