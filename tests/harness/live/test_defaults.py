"""Every built-in system passes a test with its defaults, in each environment, from the command line and from Python.

Only ``SPLITBRAIN_LARGE_SAMPLES=1`` keeps the default time limit. Without it, the runs are short.
"""

from __future__ import annotations

import pytest

import splitbrain
from harness.planning.spec import ENVIRONMENTS, RunSpec
from harness.planning.system_registry import adapters
from nodes.systems import SYSTEMS
from tests.harness.live.engines import held_engine
from tests.harness.live.sshd_containers import Boxes
from tests.sample_size import sized

pytestmark = pytest.mark.nightly

PROTOCOL_NEEDS = {"sim": (), "process": (), "docker": ("docker",), "ssh": ("docker", "apt", "ssh")}
ADAPTER_NEEDS = {"process": ("namespaces",), "docker": ("docker", "apt", "namespaces")}
"""besides the system itself. Over SSH, the user installs it on the hosts"""


def cell(system, env, *needs):
    return pytest.param(system, env, marks=[pytest.mark.needs(*needs)] if needs else [])


TABLE = [
    *(cell(system, env, *PROTOCOL_NEEDS[env]) for env in ENVIRONMENTS if env != "vm" for system in SYSTEMS),
    *(cell(system, env, system, *needs) for env, needs in ADAPTER_NEEDS.items() for system in adapters()),
]


@pytest.fixture
def fields(env, tmp_path_factory):
    """Yield the fewest fields that select the environment and make the run repeatable."""
    given = {"env": env, "seed": 1, **sized({"time_limit": 2}, {})}
    if env in ("sim", "process"):
        yield given
        return
    with held_engine(tmp_path_factory) as engine:
        if env == "docker":
            yield given
            return
        boxes = Boxes(engine, tmp_path_factory.mktemp("boxes"), RunSpec().nodes)
        yield given | {"hosts": str(boxes.file)}
        boxes.end()


@pytest.mark.parametrize(("system", "env"), TABLE)
def test_a_system_passes_with_its_defaults(call, system, fields):
    flags = (f"--{name.replace('_', '-')}={value}" for name, value in fields.items())
    called = call("test", "--system", system, *flags)
    assert called.code == 0, called.out + called.err
    splitbrain.run(system, **fields).assert_valid()
