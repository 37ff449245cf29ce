"""Checks a recorded history, for the command ``check`` and the Python API.

| module | what |
|---|---|
| `request`, `check` | the arguments and the result of a check; validates the arguments and makes it |
| `checker_choice` | selects and runs the checkers |
| `inference`, `guesses` | infers the workload or model of a history; says what was guessed, and what else fits |
| `aliases` | names of models and workloads in other tools |
| `histories` | reads the history of a file or a run's directory |
| `run_folder` | what a run's directory adds to its history |
| `verdicts` | the lines that state a verdict, also for runs |
"""
