"""Checkers of transactions: dependency graphs, their cycles, and the consistency models that these rule out.

After Adya (1999) and Elle (Kingsbury and Alvaro, VLDB 2020). All data is in arrays; objects are created only for
reported anomalies.

| module | what |
|---|---|
| list_append, rw_register | the checkers |
| isolation | consistency models, the anomalies that each forbids, and the models that an anomaly rules out |
| micro | transactions and their micro-operations as flat arrays |
| lists | version order of append-only lists, inferred from the longest read |
| registers, evidence | version order of registers, and the rules for inferring it |
| executions, choices | registers: the search for a version order that explains every read, and its solver |
| refutations, weighing | registers: explanations of why there is none, if possible by constraint propagation |
| visibility, past | checks of read atomicity and causal consistency |
| snapshots | write order inferred from the rules of snapshot isolation |
| graph | edges ww, wr, rw, process and real time; strongly connected components |
| events | the same graph between snapshots and commits |
| kinds, cycles, detours | definitions of the cycle anomalies, and the search for shortest cycles |
| tell, list_reasons, register_reasons | explanations |
| verdict | from anomalies to a result |
"""
