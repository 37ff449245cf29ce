"""The harness: plans a run, executes it in one of several environments, checks it, and reports the result.

Its packages form layers (docs/ARCHITECTURE.md), which import-linter checks (``pyproject.toml``).
"""

from harness import compiled
from splitbrain_loader import installations

__path__ = installations.search_path(__name__, __path__)
compiled.install()
