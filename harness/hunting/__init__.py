"""``splitbrain hunt``: a random search over all workloads, faults and settings that a system supports.

Start at orchestration.py. A scheduler (scheduling/) supplies the runs, each of which comes from a table of recipes.
The tables are in recipes/simulated/recipe_chances.py for short runs, recipes/long_runs.py for long ones, and
recipes/real/recipe_time_shares.py for real clusters. In simulation, the scheduler hands out batches of seeds, which
simulating/execute_short_runs.py takes down the first table.

Short runs include membership changes, lagging nodes and unreliable links. If the protocol can increase its timeouts,
some runs have network delays that exceed the initial timeouts.
"""
