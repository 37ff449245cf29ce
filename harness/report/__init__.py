"""The HTML report of a run or a campaign: one self-contained file that opens from disk without a network.

| module | what |
|---|---|
| `run`, `campaign`, `history` | the report of a run, of a campaign, and of a history alone |
| `comparison` | the page of two campaigns side by side |
| `store` | the pages of the store in a browser |
| `folder` | reads a run's folder, even if the harness was killed |
| `case` | the data of a page: a judged history, and what is known about its run |
| `page` | draws a case as a page |
| `headline` | the first lines of a failure: what was promised, what broke, and by which fault |
| `verdict` | the one-sentence summary of a valid or unknown run |
| `findings` | the analysis of a case: faults, roles, anomalies and diagnosis |
| `suspicion` | the diagnosis of a failure, and the evidence it is drawn from |
| `wrong_steps` | diagnoses a failure from the first protocol violation in the trace |
| `wrong_answers` | diagnoses a failure from a wrong response to a client |
| `leadership` | diagnoses conflicting answers by which members led |
| `effects` | what the faults did before the failure |
| `logs` | which members held an entry of the log, and had synced it |
| `anomalies` | each anomaly with everything that the page shows of it |
| `rows` | the witnesses of an anomaly, row by row, in words |
| `timeline` | the small timeline of an anomaly |
| `cycle` | a cycle of transactions as a picture |
| `scene` | the nodes around a failure as a picture |
| `suspected_node` | the node that gave the wrong answer, and its role at that time |
| `suspected_faults` | the faults that are named beside an anomaly |
| `faults` | the faults of a run: time, targets, evidence, and whether they had an effect |
| `roles` | roles, terms and outages of each node over time, from the trace |
| `lies` | members that lied: who said what to whom, and what proves it |
| `silence` | the time since which nothing succeeded |
| `operations` | the operations of a history, even a malformed one |
| `columns` | operations as compact columns for the browser |
| `usage` | what each node stored and sent |
| `words` | values, times, numbers and anomaly types in words |
| `assets` | puts templates, style and script into one file |

Everything that comes from a system under test is escaped: by the templates, or by the script, which only ever sets
text. The page's content security policy names the script's hash, so nothing else can run.
"""

from __future__ import annotations

from harness.report.campaign import campaign_report
from harness.report.history import history_headline, history_report
from harness.report.run import run_headline, run_report

__all__ = ["campaign_report", "history_headline", "history_report", "run_headline", "run_report"]
