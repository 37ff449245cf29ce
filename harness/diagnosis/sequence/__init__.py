"""Chooses and describes the steps that led to a failure, for the sequence diagram of its report."""
