"""Diagnosis: explains a failed run from its anomalies and its trace.

| module | purpose |
|---|---|
| `severity` | ranks anomalies, the worst first |
| `run_summary` | the reason for a verdict in one line |
| `leader_changes` | adds leadership changes to anomalies about lost or stale writes |
| `untimed` | adapts anomalies of histories that have no times |
| `words` | values, times, numbers and anomaly types as plain text |
"""
