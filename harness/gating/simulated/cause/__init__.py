"""Finds the edit that causes a new failure (harness/gating/README.md, "Finding the harmful edit").

``explanation.explain`` is the entry. ``hunks`` splits the change, and ``related_hunks`` groups the parts that work
only together. ``mixtures`` runs the failure with some of them reverted. From such runs, ``suspects`` finds the
harmful group, and ``harmful_step`` the step at which it does harm.
"""
