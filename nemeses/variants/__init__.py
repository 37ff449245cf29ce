"""Variants that register themselves: the file ``kill_leave.py`` defines the ``VARIANT`` named ``kill:leave``."""
