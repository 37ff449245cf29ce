"""Raft (Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm", extended version, 2014).

`core` has the rules, in the order of Ongaro's thesis. It alone sends, persists and traces. The parts own their state,
and know nothing of the core.

`config` has the parameters, `messages` the messages and records, `bugs` the deliberately buggy variants, and
`system` the metadata for the harness.
"""
