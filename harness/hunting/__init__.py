"""``splitbrain hunt``: a random search over all workloads, faults and settings that a system supports.

A scheduler (scheduler.py) supplies the runs, each of which comes from a table of recipes (recipe.py). In simulation,
simulated_scheduler.py hands out batches of seeds, and execute_short_runs.py takes each down the table in
short_recipes.py. Long runs have their table in generate_long_run.py, and real clusters in real_recipes.py.

Short runs include membership changes, lagging nodes and unreliable links. If the protocol can increase its timeouts,
some runs have network delays that exceed the initial timeouts.
"""
