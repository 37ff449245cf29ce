"""The simulated world: virtual time, network, disks and clocks. The same seed gives the same history.

Modules with a ``.pxd`` file may run as machine code (harness/compiled.py).
"""
