"""Sanity checks on the test run itself, rather than on the system under test.

| module | what |
|---|---|
| well_formed | is the history well-formed? |
| fault_effect | did the faults have an effect? |
| hidden | which faults could show no effect because of another fault? |
| earlier | did the faults have an effect, in old histories that do not state this? |
| stats | did enough operations succeed? |
"""
