"""Import paths of released versions keep working, also from an installed wheel."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from importlib import import_module
from importlib.util import find_spec
from operator import attrgetter
from pathlib import Path

import pytest

from checkers.declarations import final_violations
from checkers.linearizability import Linearizability
from fleet.member import Member
from harness.campaigns.criteria.pass_criteria import Gate
from harness.campaigns.results.journal_entry import Bite
from nodes.raft.config import RaftConfig
from nodes.raft.core import Raft
from nodes.raft.messages import VERSION, Heartbeat
from splitbrain_loader.old_imports import MOVED
from workloads import locks

ROOT = Path(__file__).parents[2]

PROMISED = """
from checkers import check, Record, Result, Anomaly, Op
from checkers.consistency.causal import Causal
from checkers.registry import online
from checkers.running import Running, conclude
from checkers.stepwise import SECOND, number
from checkers.words import seconds
from fleet.client import Fleet, AsyncFleet, Refused, Unknown
from harness import run, spec
from harness.campaign import Campaign
from harness.conduct import State
from harness.entry import Entry, why
from harness.environment import one_clock
from harness.gate import Gate
from harness.live.cluster import LiveCluster
from harness.live.runtime import LiveRuntime
from harness.report import campaign_report, run_report
from harness.run import check_spec, execute
from harness.search import shown
from harness.spec import RunSpec
from harness.spent import Limits
from harness.systems.port import Adapter, Client, Place, RefusedError
from harness.systems.streams import Connections
from nemeses.draws import Draws
from nemeses.family import HONESTY, REACHABLE, Effect, Family, Shape, Words, each, linger
from nemeses.fault import Fault
from nemeses.port import FaultPort, Lie
from nemeses.targets import resolve
from nemeses.words import Phrase, count, listing, of_nodes
from nodes.description import Roles, System, builder
from nodes.kernel import Message, Persist, Receive, Record, Reply, Request, Send, Start
from nodes.kv import KeyValue
from nodes.liar import Way
from nodes.raft.core import Raft
import harness.sim, harness.live, nodes.bft.keys, nodes.tcp.ask
"""
"""what the manuals of the releases import, and the aliases that they had"""


@pytest.mark.nightly
def test_old_names_work_from_an_installed_wheel(tmp_path):
    source, site = tmp_path / "source", tmp_path / "site"
    kept = shutil.ignore_patterns(".*", "tests", "build", "store", "*.egg-info", "__pycache__", "*.so", "*.c")
    shutil.copytree(ROOT, source, ignore=kept)
    pip = [sys.executable, "-m", "pip", "install", "-q", "--no-deps", "--no-build-isolation", "--no-compile"]
    subprocess.run([*pip, "--target", site, source], env=os.environ | {"SPLITBRAIN_PURE": "1"}, check=True)
    modules = [name for name in MOVED if ":" not in name]
    program = f"""{PROMISED}
import importlib, json, pathlib, sys
for name in {modules}:
    importlib.import_module(name)
outcome = execute(RunSpec(nodes=3, time_limit=0.5, quiet=0.3, rate=20), pathlib.Path("run"))
print(json.dumps([outcome.verdict, sys.modules["harness"].__file__, run.__file__]))
"""
    done = subprocess.run(
        [sys.executable, "-c", program],
        cwd=tmp_path,
        env=os.environ | {"PYTHONPATH": str(site)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    verdict, *files = json.loads(done.stdout)
    assert verdict == "valid"
    assert all(Path(file).is_relative_to(site) for file in files)
    assert (tmp_path / "run" / "report.html").is_file()


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("harness.spec", "harness.planning.spec"),
        ("harness.live.foreign.cluster", "harness.live.third_party.cluster"),
    ],
)
def test_an_old_name_is_the_same_module(old, new):
    assert import_module(old) is import_module(new)
    assert import_module(new).__spec__.name == new


def test_every_old_name_leads_to_a_module():
    assert [new for old, new in MOVED.items() if ":" not in old and find_spec(new) is None] == []


@pytest.mark.parametrize("name", ["harness.nothing", "harness.accounts.nothing", "harness.spec.nothing"])
def test_a_name_that_never_existed_is_not_found(name):
    with pytest.raises(ModuleNotFoundError):
        import_module(name)


@pytest.mark.nightly
def test_an_old_name_can_be_run():
    done = subprocess.run(
        [sys.executable, "-m", "harness.demo", "--help"], capture_output=True, text=True, check=True
    )
    assert "--seed" in done.stdout


def test_the_old_name_of_stepper_imports_the_harness_itself():
    subprocess.run([sys.executable, "-c", "from nodes.stepper import Call, Envelope, Stepper"], check=True)


@pytest.mark.parametrize("package", ["checkers", "nemeses", "nodes", "workloads"])
def test_old_names_work_without_the_harness(package):
    modules = [name for name in MOVED if name.startswith(f"{package}.") and name != "nodes.stepper"]
    program = f"import sys, {', '.join(modules)}; assert 'harness' not in sys.modules"
    subprocess.run([sys.executable, "-c", program], check=True)


@pytest.mark.parametrize(
    ("module", "old", "new"),
    [
        ("checkers.faults", "MOTION", "EXECUTION"),
        ("checkers.faults", "PERHAPS_LIFE", "STABILITY"),
        ("fleet.hybrid.config", "judging", "checker_options"),
        ("fleet.hybrid.system", "USUAL", "DEFAULTS"),
        ("fleet.keeper", "Keeper", "LeaseRenewer"),
        ("nemeses.kill", "applied", "FAMILY.applied"),
        ("nodes.gossip.config", "judging", "checker_options"),
    ],
)
def test_a_released_attribute_is_the_present_one(module, old, new):
    assert attrgetter(old)(import_module(module)) is attrgetter(new)(import_module(module))


def test_released_fields_and_arguments_work():
    assert Gate(min_bite=0.5, unknown=1) == Gate(min_effective=0.5, unknown=1)
    assert Gate(min_effective=0.5).min_bite == 0.5
    assert (Bite(3, 4).bit, Bite(3, 4).did_not_bite) == (3, 4)
    assert locks.workload(locks.LOCK, judging={"leases": True}).checker_options == {"leases": True}


def test_released_attributes_follow_the_present_ones():
    core = Raft("n0", ("n0",), RaftConfig())
    core.version = 1
    assert (core.edition, Heartbeat(1, 1, 0, 2).edition) == (1, 2)
    assert (Member.first_edition, Member.last_edition) == (Member.first_version, Member.last_version)
    core.edition = "a subclass's own"
    assert core.version == 1


def test_a_subclass_may_use_either_name():
    class Earlier(Raft):
        last_edition = 7

    class Offline(Linearizability):
        final_violations = False

    assert (Earlier.last_version, Raft.last_version) == (7, VERSION)
    assert final_violations(Linearizability) is Linearizability.lasting is True
    assert final_violations(Offline) is False
