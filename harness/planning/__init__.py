"""Planning: from a specification and a seed to a validated plan, before anything runs."""
