"""Every checker's contract: a verdict depends on neither the spelling, the file format nor the size of a history.

| module | what |
|---|---|
| subjects | one row for each checker: the shape of its values, generated histories and unrelated operations |
| spellings, files, padding | the changes that must not alter a verdict |
| plain | the checkers with uncompiled kernels |
| test_contract | applies each change to each row |
| test_limits | violations whose evidence lies on both sides of a limit |
"""
