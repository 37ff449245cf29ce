"""The lowest version of each dependency that pyproject.toml allows, as requirements.

The official client of the Model Context Protocol is among them: `splitbrain-mcp` must get along with old ones, too.
The other packages for development follow, in any version that is allowed.
"""

import re
import tomllib
from pathlib import Path

project = tomllib.loads((Path(__file__).parents[1] / "pyproject.toml").read_text())["project"]
extras = project["optional-dependencies"]
clients = [wanted for wanted in extras["dev"] if wanted.startswith("mcp")]
for wanted in (*project["dependencies"], *extras["fast"], *extras["dask"], *clients):
    print(re.sub(r">=([0-9.]+).*", r"==\1", wanted))
print(*extras["dev"], sep="\n")
