"""Checkers of consistency models that are weaker than linearizability, and of invariants of transactions.

| module | what |
|---|---|
| sessions | read your writes, monotonic reads and writes, writes follow reads |
| causal, causal_lists | causal consistency of registers (using checkers/txn) and of lists |
| accesses | the reads and writes of all kinds of operations, as arrays |
| causal_register, causal_reverse, monotonic | Jepsen's tests of these names |
| long_fork | two readers that see two writes in opposite orders |
| bank, adya_g2 | a total and a predicate that transactions must preserve |
| accounts, subsets | whether transfers explain the final balances of a bank |
"""
