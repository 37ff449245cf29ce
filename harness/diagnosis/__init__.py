"""Diagnosis: explains a failed run from its anomalies, its history and its trace. It returns data and plain text.

| module | purpose |
|---|---|
| `case` | the input: history, checker results and run metadata |
| `findings` | the entry point: collects faults, roles and anomalies, and picks the diagnosis |
| `headline` | the summary of a failure: guarantee, violation, cause, suspect and likely defect |
| `console` | that summary as lines for a terminal |
| `verdict_summary`, `run_summary` | a verdict in one sentence, for a report and for a table of runs |
| `declared` | what checkers declare about their guarantees and anomalies |
| `operations`, `faults`, `roles` | the operations, the faults, and each node's roles over time |
| `severity` | ranks anomalies, the worst first |
| `incidents` | locates each anomaly: witnesses, times and nodes |
| `outages` | when an outage began |
| `suspected_faults`, `fault_effects` | the faults that may have caused an anomaly, and what they did |
| `suspicion` | the type of a diagnosis, and of the evidence for it |
| `protocol_violations` | diagnoses a failure from the first protocol violation in the trace |
| `log_replicas` | which nodes held a log entry, and had synced it |
| `wrong_responses` | diagnoses a failure from a wrong response to a client |
| `lost_writes` | blames the node that lost a write, where a later read missed it |
| `conflicting_leaders` | diagnoses conflicting responses by stale or simultaneous leaders |
| `stalls` | diagnoses an outage by a missing or idle leader |
| `suspected_node` | the fallback: blames the node that responded wrongly or stopped responding |
| `leader_changes` | adds leadership changes to anomalies about lost or stale writes |
| `untimed` | detects histories that have no times |
| `prose`, `event_descriptions` | values, times, numbers and trace events as plain text |
"""
