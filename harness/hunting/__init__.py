"""``splitbrain hunt``: a random search over all workloads, faults and settings that a system supports.

Short runs include membership changes, lagging nodes and unreliable links. If the protocol can increase its timeouts,
some runs have network delays that exceed the initial timeouts.
"""
