"""Rules for the whole project: import layers, banned calls, and files that must agree with one another."""

from __future__ import annotations

import ast
import gc
import re
import subprocess
import sys
import tomllib
from collections import defaultdict
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path

import jinja2
import pytest

import pytest_splitbrain
from harness.cli import COMMANDS
from harness.cli.init_templates import FILES, OWN_PROTOCOL, OWN_WORKLOAD
from harness.live.remote import packages as shipped
from harness.planning.spec import RunSpec
from harness.planning.traits import TRAITS
from harness.shrinking.regression import regression
from harness.storage.provenance import PACKAGES

ROOT = Path(__file__).parents[1]

MAIN_PACKAGES = ("harness/running", "harness/campaigns", "harness/hunting", "harness/gating")

FLEET_CLIENTS = (
    "fleet/client.py",
    "fleet/leased.py",
    "fleet/local.py",
    "fleet/overview.py",
    "fleet/quorum.py",
    "fleet/session.py",
    "fleet/watchdog.py",
    "fleet/wire.py",
)
"""modules of the board that are no part of its members"""

# what a call may be made in: places below the root; everywhere else it is banned
BANS: dict[str, tuple[str, ...]] = {
    "time.time": (
        "harness/hunting/preparing/stored_preparation.py",
        "harness/planning/cache.py",
        "harness/live/faults/damager.py",
        "harness/live/members/last_words.py",
        "harness/gating/versions/builds.py",
        "harness/hunting/preparing/setup_mistakes.py",
    ),
    "time.time_ns": (
        "nodes/clock.py",
        "nodes/tcp/roster.py",
        "nodes/tcp/tls.py",
        "harness/campaigns/results/tested_code.py",
        "harness/live/containers/log_copy.py",
        "harness/live/faults/operations.py",
        "harness/systems/pysyncobj_node.py",
        "fleet/offline.py",
        "fleet/quorum.py",
    ),
    "time.monotonic": (
        "harness/failures/repeating.py",
        "harness/cli/known_decisions.py",
        "harness/cli/bisect.py",
        "harness/alarms.py",
        "harness/live",
        "harness/doctor",
        "harness/gating",
        "harness/hunting",
        "harness/executing/jobs.py",
        "harness/executing/job_stream.py",
        "harness/executing/executor.py",
        "harness/campaigns/calibration/recovery_time.py",
        "harness/running/recording/resource_use.py",
        "harness/campaigns/failures/shrink_failures.py",
        "harness/executing/capacity.py",
        "harness/campaigns/results/starvation.py",
        "harness/campaigns/runner.py",
        "harness/systems/embedded.py",
        "harness/systems/user_client.py",
        "harness/cli/bisect.py",
        "harness/cli/hunt.py",
        "harness/cli/shrink.py",
        "harness/cli/signals.py",
        "harness/shrinking/real_search.py",
        "harness/shrinking/search.py",
        "harness/vm",
        "splitbrain/_api.py",
        "checkers",
        "nodes/daemon.py",
        *FLEET_CLIENTS,
    ),
    "time.monotonic_ns": ("harness/live", "checkers", "nodes/clock.py"),
    "time.perf_counter": (
        "harness/running/run.py",
        "harness/checking",
        "harness/cli",
        "checkers",
        "splitbrain_io/progress.py",
    ),
    "time.sleep": (
        "harness/storage/locks.py",
        "harness/vm/machine.py",
        "harness/executing/executor.py",
        "harness/gating/versions/builds.py",
        "harness/live",
        "nodes/replica.py",
        "nodes/daemon.py",
        "fleet/cli/service.py",
        *FLEET_CLIENTS,
    ),
    "datetime.now": ("harness/storage/store.py", "fleet/backup.py"),
    "random.random": (),
    "os.urandom": ("nodes/__main__.py", "nodes/tcp", "harness/live", *FLEET_CLIENTS),
    "secrets.randbelow": ("harness/cli",),
    "uuid.uuid4": (),
    "asyncio.run": ("harness/live", "nodes", "fleet/cli/encryption.py"),
    "subprocess.run": (
        "splitbrain_io/git_ignore.py",
        "harness/live",
        "harness/demos/fleet_board.py",
        "harness/planning/versions.py",
        "harness/systems/compose/project.py",
        "harness/systems/mcp_host.py",
        "harness/systems/nats.py",
        "harness/systems/other_python.py",
        "harness/vm",
    ),
    "subprocess.Popen": (
        "harness/live",
        "harness/executing/worker_pool.py",
        "harness/planning/build_command.py",
        "harness/systems/mcp_host.py",
        "harness/vm",
        "nodes/daemon.py",
        "fleet/leased.py",
    ),
}

PROTOCOLS = sorted(path.parent.relative_to(ROOT).as_posix() for path in (ROOT / "nodes").glob("*/system.py"))
CORES = frozenset({"asyncio", "socket", "subprocess", "random", "threading", "time", "os", "pathlib"})
"""what no protocol may import: its cores touch only their arguments"""
KEYS = {"nodes/bft": frozenset({"os", "pathlib"})}
"""for members that read their signing keys when they are made"""

# packages that may not import these modules at all
BARRED: dict[str, frozenset[str]] = {
    "checkers": frozenset({"asyncio", "socket", "subprocess", "random", "threading"}),
    "nemeses": frozenset({"asyncio", "socket", "subprocess", "random", "threading", "time", "os"}),
    "workloads": frozenset({"asyncio", "socket", "subprocess", "random", "threading", "time", "os"}),
    **{protocol: CORES - KEYS.get(protocol, frozenset()) for protocol in PROTOCOLS},
    "harness/sim": frozenset({"asyncio", "socket", "subprocess", "random", "threading", "time"}),
}

# determinism: what depends on addresses or on the process' hash seed
UNSTABLE = frozenset({"id", "hash"})
DECIDING = ("checkers", "fleet", "nemeses", "nodes", "workloads", "harness")


def sources(*folders: str) -> list[Path]:
    return sorted(path for folder in folders for path in (ROOT / folder).rglob("*.py"))


def sources_that_call(names: Iterable[str], *folders: str) -> list[Path]:
    """Return the files in which a parenthesis follows one of these names. The others need not be parsed."""
    call = re.compile(rf"\b(?:{'|'.join(map(re.escape, names))})\(")
    return [path for path in sources(*folders) if call.search(path.read_text())]


@cache
def parsed(path: Path) -> ast.Module:
    return ast.parse(path.read_text())


@pytest.fixture(scope="module", autouse=True)
def without_garbage_collection() -> Iterator[None]:
    """Keep the collector from scanning the syntax trees, which would take longer than to parse them."""
    gc.disable()
    yield
    parsed.cache_clear()
    calls.cache_clear()
    gc.enable()


def inside(path: Path, places: tuple[str, ...]) -> bool:
    name = path.relative_to(ROOT).as_posix()
    return any(name == place or name.startswith(f"{place}/") for place in places)


@cache
def calls(tree: ast.AST) -> list[tuple[str, int]]:
    """Return calls by their last two names: ``time.time``, ``id``."""
    found = []
    for node in ast.walk(tree):
        if not isinstance(node, ast.Call):
            continue
        if isinstance(node.func, ast.Name):
            found.append((node.func.id, node.lineno))
        elif isinstance(node.func, ast.Attribute) and isinstance(node.func.value, ast.Name):
            found.append((f"{node.func.value.id}.{node.func.attr}", node.lineno))
    return found


def banned(path: Path, tree: ast.AST) -> list[str]:
    return [
        f"{path}:{line}: {name}"
        for name, line in calls(tree)
        if name in BANS and not inside(path, BANS[name])
    ]


def imported(tree: ast.AST) -> Iterator[str]:
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            yield from (alias.name.partition(".")[0] for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and node.module and not node.level:
            yield node.module.partition(".")[0]


def test_import_arrows() -> None:
    tool = Path(sys.executable).with_name("lint-imports")
    done = subprocess.run([tool, "--no-cache"], cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "0 broken" in done.stdout


def test_banned_calls() -> None:
    found = [line for path in sources_that_call(BANS, *PACKAGES) for line in banned(path, parsed(path))]
    assert found == []


def test_the_ban_sees_what_it_should() -> None:
    tree = ast.parse("import time\ntime.time()\n")
    assert banned(ROOT / "nodes" / "raft" / "core.py", tree)
    assert not banned(ROOT / "harness" / "storage" / "store.py", ast.parse("datetime.now(UTC)"))
    assert banned(ROOT / "harness" / "campaign.py", ast.parse("datetime.now(UTC)"))


@pytest.mark.parametrize("package", sorted(BARRED))
def test_barred_modules_are_not_imported(package: str) -> None:
    found = {
        (path.name, name)
        for path in sources(package)
        for name in imported(parsed(path))
        if name in BARRED[package]
    }
    # a budget is the only thing that checkers read a clock for, and that is the ban's above
    assert found == set()


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_protocols_do_not_import_one_another(protocol: str) -> None:
    others = tuple(other.replace("/", ".") for other in PROTOCOLS if other != protocol)
    found = [
        f"{path}:{node.lineno}: {node.module}"
        for path in sources(protocol)
        for node in ast.walk(parsed(path))
        if isinstance(node, ast.ImportFrom) and node.module and node.module.startswith(others)
    ]
    assert found == []


def test_nothing_decides_by_address_or_hash() -> None:
    # These only ask whether they have met an object before, so no result depends on its address.
    walk_object_graphs = (
        "gating/simulated/measuring/memory.py",
        "gating/simulated/measuring/work_counter.py",
        "raft/invariants/copies.py",
        "sim/state_changes.py",
        "inspecting/whole_state.py",
        "checkers/formats/_fields.py",
    )
    found = [
        f"{path}:{line}: {name}()"
        for path in sources_that_call(UNSTABLE, *DECIDING)
        for name, line in calls(parsed(path))
        if name in UNSTABLE and not (name == "id" and path.as_posix().endswith(walk_object_graphs))
        if not (name == "hash" and "def __hash__" in path.read_text().splitlines()[line - 2])
    ]
    assert found == []


NAMES_AN_ENVIRONMENT = re.compile(rf"""env\b|["'](?:{"|".join(TRAITS)})["']""")
"""Files without a match need not be parsed."""
OTHER_MEANINGS = ("urlsplit(url or '').scheme == 'ssh'", "'ssh' in build")
"""These compare a URL's scheme and a key of a Compose file."""


def compared(node: ast.AST) -> list[ast.AST]:
    """Return the values that a comparison, a ``match`` or a test for a prefix or suffix compares with each other."""
    match node:
        case ast.Compare(ops=[ast.Is() | ast.IsNot()]):
            return []
        case ast.Compare(left=left, comparators=others):
            return [left, *others]
        case ast.Match(subject=subject, cases=cases):
            return [subject, *(case.pattern for case in cases)]
        case ast.Call(func=ast.Attribute(value=text, attr="startswith" | "endswith"), args=affixes):
            return [text, *affixes]
    return []


def is_environment(node: ast.AST) -> bool:
    """Return whether an expression reads a variable, an attribute or a key that is called ``env``."""
    match node:
        case ast.Name(id="env") | ast.Attribute(attr="env") | ast.Subscript(slice=ast.Constant(value="env")):
            return True
        case ast.Call(func=ast.Attribute(attr="get"), args=[ast.Constant(value="env"), *_]):
            return True
    return False


def spells_an_environment(node: ast.AST) -> bool:
    """Return whether a literal or a pattern holds an environment's name. The key of a look-up does not count."""
    match node:
        case ast.Constant(value=value):
            return value in TRAITS
        case ast.Call(func=ast.Name(id="frozenset" | "set" | "tuple")):
            return any(map(spells_an_environment, node.args))
        case ast.Tuple() | ast.List() | ast.Set() | ast.IfExp() | ast.pattern():
            return any(map(spells_an_environment, ast.iter_child_nodes(node)))
    return False


def variables_with_environments(tree: ast.AST) -> set[str]:
    """Return the variables to which a module assigns literal names of environments."""
    found = set()
    for node in ast.walk(tree):
        match node:
            case ast.Assign(targets=[ast.Name(id=name)]) | ast.AnnAssign(target=ast.Name(id=name)):
                if node.value is not None and spells_an_environment(node.value):
                    found.add(name)
    return found


def environment_comparisons(tree: ast.AST) -> list[int]:
    """Return the lines that compare anything with an environment's name, or ``env`` with anything but ``env``."""
    variables = variables_with_environments(tree)
    lines = []
    for node in ast.walk(tree):
        values = compared(node)
        has_literal = any(map(spells_an_environment, values))
        has_variable = any(isinstance(value, ast.Name) and value.id in variables for value in values)
        tests_env = any(map(is_environment, values)) and not all(map(is_environment, values))
        if (has_literal or has_variable or tests_env) and ast.unparse(node) not in OTHER_MEANINGS:
            lines.append(node.lineno)
    return lines


def environments_in_template(source: str) -> list[int]:
    """Return the lines of a template whose expressions hold an environment's name."""
    constants = jinja2.Environment(autoescape=True).parse(source).find_all(jinja2.nodes.Const)
    return [constant.lineno for constant in constants if constant.value in TRAITS]


def test_nothing_compares_the_name_of_an_environment() -> None:
    """Ask for a trait (harness/planning/traits.py). The checkers know no environments, and have a field "process"."""
    packages = [name for name in PACKAGES if name != "checkers"]
    modules = [path for path in sources(*packages) if NAMES_AN_ENVIRONMENT.search(path.read_text())]
    templates = [path for name in packages for path in (ROOT / name).rglob("*.j2")]
    assert modules
    assert templates
    found = [f"{path}:{line}" for path in modules for line in environment_comparisons(parsed(path))]
    found += [f"{path}:{line}" for path in templates for line in environments_in_template(path.read_text())]
    assert found == []


@pytest.mark.parametrize(
    "source",
    [
        "spec.env == 'vm'",
        "'sim' != recorded_in",
        "place in (None, 'sim')",
        "place not in frozenset({'process', 'docker'})",
        "'docker' in used",
        "(run.env, run.undecided) == ('vm', 'run')",
        "place == ('vm' if adapter else 'docker')",
        "ABLE = ('sim', 'process'); place in ABLE",
        "spec.env in IMPORTED",
        "stored.get('env') == 'podman'",
        "stored['env'].startswith('dock')",
        "place.startswith(('ssh', 'vm'))",
        "match place:\n case 'ssh' | 'vm': pass",
    ],
)
def test_a_comparison_of_an_environment_is_found(source: str) -> None:
    assert NAMES_AN_ENVIRONMENT.search(source)
    assert environment_comparisons(ast.parse(source)) == [1]


@pytest.mark.parametrize(
    "source",
    [
        "failure.env == spec.env",
        "env is None",
        "'env' in fields",
        "replace(spec, env='process')",
        "IMPLEMENTATIONS[spec.env]",
        "traits_of(env).where == ''",
        "op.get('process') == NEMESIS",
        "kind == 'processes'",
    ],
)
def test_other_uses_of_an_environment_are_accepted(source: str) -> None:
    assert environment_comparisons(ast.parse(source)) == []


def test_an_environment_is_found_in_a_template() -> None:
    assert environments_in_template("{% if run.env in ('sim', 'other') %}exact{% endif %}") == [1]
    assert environments_in_template("{{ runs | selectattr('env', 'eq', 'vm') }}") == [1]
    assert environments_in_template('<td class="process">{{ run.env }}</td>') == []


def test_every_list_of_our_packages_is_complete() -> None:
    """The plugin and the configuration cannot import the list."""
    found = {path.parent.name for path in ROOT.glob("*/__init__.py")} - {"tests"}
    tool = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]
    assert {name.rstrip("*") for name in tool["setuptools"]["packages"]["find"]["include"]} == found
    assert set(tool["mypy"]["packages"]) == set(tool["importlinter"]["root_packages"]) == found
    (forbidden,) = (
        contract["forbidden_modules"]
        for contract in tool["importlinter"]["contracts"]
        if contract.get("source_modules") == ["pytest_splitbrain"]
    )
    assert set(PACKAGES) == set(pytest_splitbrain.PACKAGES) == set(forbidden) == found - {"pytest_splitbrain"}


def test_docs_and_generated_files_import_only_splitbrain() -> None:
    internal = "|".join(name for name in PACKAGES if name != "splitbrain")
    statement = re.compile(rf"^ *(?:from (?:{internal})\b\S* import|import (?:{internal})\b).*", re.MULTILINE)
    texts = [page.read_text() for page in (ROOT / "README.md", *(ROOT / "docs").glob("*.md"))]
    texts += [*(FILES | OWN_PROTOCOL | OWN_WORKLOAD).values(), regression(RunSpec(), "checker:anomaly")]
    assert [line for text in texts for line in statement.findall(text)] == []


DOCSTRING = re.compile(r'"""[^\s"\\]')
"""the usual beginning of a module, which saves parsing it"""


def test_modules_say_what_may_live_in_them() -> None:
    silent = [
        path
        for path in sources(*PACKAGES)
        if (text := path.read_text()).strip() and not DOCSTRING.match(text)
        if not ast.get_docstring(parsed(path))
    ]
    assert silent == []


PHRASE = re.compile(r"(?:(?<![\w=-])[A-Za-z][a-z']*[,:;.]? ){4}[A-Za-z][a-z']*")


def expectations(node: ast.AST) -> list[ast.expr]:
    """Return the condition of an assertion, a ``match=`` pattern, the words of ``refused`` or a table of cases."""
    match node:
        case ast.Assert(test=value) | ast.keyword(arg="match", value=value):
            return [value]
        case ast.Call(func=ast.Name(id="refused") | ast.Attribute(attr="parametrize"), args=[_, *rest]):
            return rest
    return []


def phrases(source: str) -> list[int]:
    """Return the lines that expect five words in a row, unless they are marked ``# data``."""
    lines = source.split("\n")
    return [
        text.lineno
        for node in ast.walk(ast.parse(source))
        for expected in expectations(node)
        for text in ast.walk(expected)
        if isinstance(text, ast.Constant) and isinstance(text.value, str) and PHRASE.search(text.value)
        if not any(line.endswith("# data") for line in lines[text.lineno - 1 : text.end_lineno])
    ]


def test_no_test_depends_on_the_wording_of_a_message() -> None:
    """Assert fields, or the words that matter (tests/text.py). Mark input and stable formats with ``# data``."""
    assert [f"{path}:{line}" for path in sources("tests") for line in phrases(path.read_text())] == []


@pytest.mark.parametrize(
    "template",
    ["assert {} in out", "raises(E, match={})", "refused(called, {})", "mark.parametrize('x', [(1, {})])"],
)
def test_a_phrase_is_found_wherever_it_is_expected(template: str) -> None:
    sentence = template.format("'the file does not exist'")
    assert phrases(sentence) == [1]
    assert phrases(f"{sentence}  # data") == phrases(template.format("'does not exist'")) == []


def names(requirements: list[str]) -> set[str]:
    return {re.split(r"[\s<>=!~;\[]", r, maxsplit=1)[0].lower().replace("_", "-") for r in requirements}


def test_the_lock_has_all_that_is_asked_for() -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    lock = (ROOT / "requirements.lock").read_text()
    locked = set(re.findall(r"^([a-z0-9.-]+)==", lock, re.MULTILINE))
    asked = names(project["project"]["dependencies"]) | names(
        project["project"]["optional-dependencies"]["dev"]
    )
    assert asked | names(project["build-system"]["requires"]) <= locked
    for block in re.split(r"\n(?=\S)", lock):
        assert block.startswith("#") or "--hash=sha256:" in block, block


def test_no_host_is_named_in_the_lock() -> None:
    assert not re.search(r"https?:|--index|--find-links|file:", (ROOT / "requirements.lock").read_text())


def test_the_code_for_containers_and_hosts_has_the_syntax_of_their_python():
    for path in shipped.sources().values():
        ast.parse(path.read_bytes(), path, feature_version=(3, 11))


def test_versions_agree() -> None:
    version = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"]
    assert f"## {version}" in (ROOT / "CHANGELOG.md").read_text()


def test_the_documents_name_what_exists() -> None:
    """Paths in backquotes with a slash and an ending, in the pages that must be true to the code."""
    beside_code = (page for name in PACKAGES for page in (ROOT / name).rglob("README.md"))
    described = (ROOT / "docs" / "ARCHITECTURE.md", ROOT / "docs" / "stability.md")
    for page in (*ROOT.glob("*.md"), *described, *beside_code):
        text = page.read_text()
        for path in re.findall(r"`((?:\.ci|[a-z]+)/[A-Za-z0-9_./-]+\.(?:py|yaml|md|lock|toml|json))`", text):
            if path.startswith(("store/", "pairs/")):
                continue
            assert (ROOT / path).exists() or (page.parent / path).exists(), f"{page}: {path}"


def test_the_page_on_commands_has_every_command() -> None:
    text = (ROOT / "docs" / "commands.md").read_text()
    assert [name for name in COMMANDS if f"| `{name}` |" not in text] == []


def test_every_page_is_in_the_readme() -> None:
    text = (ROOT / "README.md").read_text()
    assert [page.name for page in (ROOT / "docs").glob("*.md") if f"(docs/{page.name})" not in text] == []


def listed_directories(page: str) -> set[str]:
    """Return the directories that a page's list items name. The first of an item is the parent of its others."""
    directories = set()
    for item in re.findall(r"^- .*(?:\n  .*)*", page, re.MULTILINE):
        named = re.findall(r"`([\w/]+)/`", item)
        directories.update(named[:1])
        directories.update(f"{named[0]}/{name}" for name in named[1:])
    return directories


def test_the_architecture_page_lists_every_package() -> None:
    listed = listed_directories((ROOT / "docs" / "ARCHITECTURE.md").read_text())
    packages = {
        path.parent.relative_to(ROOT).as_posix() for path in sources(*PACKAGES) if path.name == "__init__.py"
    }
    assert sorted(packages - listed) == [], "missing from the page"
    assert [name for name in sorted(listed) if not (ROOT / name).is_dir()] == [], "no such directory"


def test_a_subpackage_is_listed_only_under_its_own_parent() -> None:
    page = "- `a/` has `output/`\n  and `b/c/`.\n- `d/` has `run.py`.\n\nSee `e/`.\n"
    assert listed_directories(page) == {"a", "a/output", "a/b/c", "d"}


def repeated_classes(modules: dict[str, ast.Module]) -> dict[str, list[str]]:
    """Map each name that several top-level classes have to their modules."""
    defined_in = defaultdict(list)
    for module, tree in modules.items():
        for statement in tree.body:
            if isinstance(statement, ast.ClassDef):
                defined_in[statement.name].append(module)
    return {name: places for name, places in defined_in.items() if len(places) > 1}


def test_a_class_name_means_one_thing_in_runs_campaigns_hunts_and_gates() -> None:
    assert repeated_classes({str(path): parsed(path) for path in sources(*MAIN_PACKAGES)}) == {}


def test_only_top_level_classes_count_as_repeated() -> None:
    first = ast.parse("class Trial: ...\nclass Run: ...")
    second = ast.parse("class Trial:\n    class Run: ...")
    assert repeated_classes({"first": first, "second": second}) == {"Trial": ["first", "second"]}


OTHER_FILES = {"a_pb2.py", "db.py", "test_shrunk.py", "coverage.py"}
"""These name examples of a user's files, a generated test and a library."""


def missing_files(text: str, files: list[str]) -> list[str]:
    """Return the Python files that a text mentions, and in which none of the absolute paths ``files`` ends."""
    mentioned = set(re.findall(r"\w[\w/]*\.py\b", text)) - OTHER_FILES
    return sorted(name for name in mentioned if not any(file.endswith(f"/{name}") for file in files))


def test_runs_campaigns_hunts_and_gates_mention_only_files_that_exist() -> None:
    files = [path.as_posix() for path in sources(*PACKAGES)]
    readmes = [page for package in MAIN_PACKAGES for page in (ROOT / package).rglob("README.md")]
    for path in (*sources(*MAIN_PACKAGES), *readmes):
        assert missing_files(path.read_text(), files) == [], path


def test_a_mention_must_match_whole_names_and_their_directories() -> None:
    text = "See table.py, `../real/table.py`, simulated/table.py and (runs.py)."
    assert missing_files(text, ["/real/table.py", "/long_runs.py"]) == ["runs.py", "simulated/table.py"]
