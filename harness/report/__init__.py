"""The HTML report of a run or a history: one self-contained file that opens from disk without a network.

| module | what |
|---|---|
| `run`, `history` | the report of a run, and of a standalone history |
| `folder` | reads a run's folder, even if the harness was killed |
| `case` | a report's input: history, checker results and run metadata |
| `page` | renders that input as HTML |
| `headline` | the summary of a failure: guarantee, violation and responsible fault |
| `verdict` | the one-sentence summary of a valid or unknown run |
| `findings` | the analysis of a run: faults, roles, anomalies and diagnosis |
| `suspicion` | the diagnosis of a failure, and the evidence it is drawn from |
| `wrong_steps` | diagnoses a failure from the first protocol violation in the trace |
| `wrong_answers` | diagnoses a failure from a wrong response to a client |
| `leadership` | diagnoses conflicting responses caused by stale or simultaneous leaders |
| `effects` | what the faults did before the failure |
| `logs` | which members held an entry of the log, and had synced it |
| `anomalies` | prepares anomalies for display |
| `rows` | formats an anomaly's evidence as table rows |
| `anomaly_timeline` | the small timeline of an anomaly |
| `cycle` | a cycle of transactions as a picture |
| `scene` | a diagram of node activity at the time of a failure |
| `suspected_node` | the node that gave the wrong answer, and its role at that time |
| `suspected_faults` | the faults that may have caused an anomaly |
| `faults` | the faults of a run: time, targets, evidence, and whether they had an effect |
| `roles` | roles, terms and outages of each node over time, from the trace |
| `lies` | Byzantine members and their conflicting messages |
| `silence` | finds the start of an outage |
| `operations` | the operations of a history, even a malformed one |
| `columns` | operations as compact columns for the browser |
| `usage` | what each node stored and sent |
| `assets` | puts templates, style and script into one file |

Data from the system under test is untrusted: templates escape it, and JavaScript inserts it only as text.
The Content Security Policy allows only the bundled script, identified by its hash.
"""

from __future__ import annotations

from harness import old_imports
from harness.report.history import history_headline, history_report
from harness.report.run import run_headline, run_report

__all__ = ["history_headline", "history_report", "run_headline", "run_report"]

__getattr__ = old_imports.attributes_of(__name__)
