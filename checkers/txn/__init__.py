"""Checkers of transactions: dependency graphs, their cycles, and the consistency models that these rule out.

After Adya (1999) and Elle (Kingsbury and Alvaro, VLDB 2020). All data is in arrays; only what is reported becomes
objects.

| module | what |
|---|---|
| list_append, rw_register | the checkers |
| isolation | consistency models, the anomalies that each forbids, and the models that an anomaly rules out |
| micro | transactions and their micro-operations as flat arrays |
| lists | the order of versions of lists that only grow: the longest read shows it |
| registers, evidence | the order of versions of registers: what can be inferred, and from what |
| weighing | registers: further inference of the version order, by constraint propagation |
| visibility, past | what each transaction must see of others, under models that allow some read skew |
| snapshots | which of two transactions wrote a key first if no read shows it, under models of snapshots |
| graph | edges ww, wr, rw, process and real time; strongly connected components |
| kinds, cycles, detours | the anomalies that are cycles; the shortest of each in each component |
| tell, list_reasons, register_reasons | explanations |
| verdict | from anomalies to a result |
"""
