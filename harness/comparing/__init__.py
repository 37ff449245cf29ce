"""Statistical comparison of two campaigns, or of two configurations within one, to detect regressions.

| module | what |
|---|---|
| `sides` | loads the two sets of runs and their metrics |
| `metrics` | the compared metrics and their tolerances |
| `comparison` | the result for each metric |
| `sequential` | the same for pairs of runs that are added until the result is clear |
| `significance` | the statistical test, which assumes no distribution |
| `sentences` | formats the comparison as text |
| `html_report` | the comparison as an HTML page |
"""
