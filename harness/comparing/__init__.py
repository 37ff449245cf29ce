"""Statistical comparison of two campaigns, or of two configurations within one, to detect regressions.

| module | what |
|---|---|
| `sides` | loads the two sets of runs and their metrics |
| `comparison` | the compared metrics, and the result for each |
| `significance` | the statistical test, which assumes no distribution |
| `sentences` | formats the comparison as text |
| `html_report` | the comparison as an HTML page |
"""
