"""Running: executes one plan in any environment, records what happens, and checks the record.

Start at run.py, which phases.py follows from startup to the final reads. Their parts are:

- clients/ sends the requests, faults/ injects the faults, and drivers/ calls a user's functions.
- recording/ writes the history, and ending/ decides when the main phase and the quiet period end.
- verdict/ runs the checkers, and adjusts their results.
"""
