"""Checkers of transactions: dependency graphs, their cycles, and the consistency models that these rule out.

After Adya (1999) and Elle (Kingsbury and Alvaro, VLDB 2020). All data is in arrays; objects are created only for
reported anomalies.
"""
