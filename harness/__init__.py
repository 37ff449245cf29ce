"""The harness: plans a run, executes it in one of several environments, checks it, and reports the result.

Each entry may import only from those below it; import-linter checks this (``pyproject.toml``).

| module | purpose |
|---|---|
| `demos/` | `make demo` and `make fleet-demo` |
| `cli/` | the commands |
| `hunting/`, `serving/` | the random search for failures; the store in a browser |
| `comparing/` | two campaigns side by side |
| `campaigns/` | batches of runs with pass/fail criteria |
| `shrinking/` | minimizes a failing run |
| `sim/`, `live/` | the environments: simulated and real clusters |
| `running/` | one run: clients, fault injection, recording, checking, replay |
| `report/` | renders a run or a history as HTML |
| `diagnosis/` | derives the damage, the suspect and the likely cause from anomalies and a trace |
| `storage/` | the store, and the files of a run |
| `planning/` | from a specification and a seed to a validated plan |
| `systems/` | adapters for third-party systems |
| `runtime`, `user_input` | the interface for waiting and calling nodes; parsing of users' YAML |
| `errors`, `old_imports` | errors that have an exit code; the import paths of earlier releases |
| `compiled` | imports the simulator's core as machine code |
"""

from harness import compiled, old_imports
from splitbrain_loader import installations

__path__ = installations.search_path(__name__, __path__)
compiled.install()
old_imports.install()
