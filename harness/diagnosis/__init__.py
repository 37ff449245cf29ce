"""Diagnosis: explains a failed run from its anomalies, its history and its trace. It returns data and plain text.

It states what the record shows. A cause comes only from experiments (harness/shrinking/experiments.py).
"""
