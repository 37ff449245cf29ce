"""The HTML report of a run or a history: one self-contained file that opens from disk without a network.

It only renders; what it says about a failure comes from `harness/diagnosis/`.

| module | purpose |
|---|---|
| `run`, `history` | the report of a run, and of a standalone history |
| `render`, `views` | assemble a page: its summary, and what it shows of the run and of its minimized version |
| `tracks` | the faults, roles and evidence on the timeline |
| `node_entries` | the log lines, trace events and messages on the timeline |
| `key_orders` | the longest legal order of a key that is not linearizable |
| `anomalies` | the card of each anomaly |
| `evidence_rows` | formats an anomaly's witnesses as rows |
| `cycle` | a cycle of transactions, and their statements |
| `log_excerpts` | the log lines that passing runs lack, and those around the damage |
| `tested` | the system, its version and configuration, and the nodes' commands |
| `issue` | a failure as Markdown for an issue tracker |
| `lies` | Byzantine members and their conflicting messages |
| `compact_history` | operations as compact columns for the browser |
| `usage` | what each node stored and sent |
| `assets` | inlines a template, the style sheet and scripts into one file |
| `templates/`, `static/` | the templates, and the style sheet and scripts, of all pages |

Data from the system under test is untrusted: templates escape it, and JavaScript inserts it only as text.
The Content Security Policy allows only the bundled script, identified by its hash.
"""

from __future__ import annotations

from harness import old_imports
from harness.diagnosis.console import history_headline, run_headline
from harness.report.history import history_report
from harness.report.run import run_report

__all__ = ["history_headline", "history_report", "run_headline", "run_report"]

__getattr__ = old_imports.attributes_of(__name__)
