"""Which statements a change touches, and which of them the probes see."""

from __future__ import annotations

import subprocess
import sys
from textwrap import dedent, indent

import pytest

from harness.gating import unexecuted_statements
from harness.gating.versions.edits import TOP_LEVEL, edits
from harness.sim import probes
from splitbrain_loader.references import module_of

BEFORE = """\
LIMIT = 3


class Core:
    def step(self, n):
        if n > LIMIT:
            n -= 1
            n *= 2
        return n
"""


def found(after):
    return {edit.function: edit for edit in edits("core.py", BEFORE.encode(), after.encode())}


@pytest.mark.parametrize(
    "after",
    [
        BEFORE.replace("n):\n", 'n):\n        """A docstring."""\n        # and a comment\n'),
        BEFORE.replace("n > LIMIT", "(\n            n > LIMIT\n        )"),
        "\ufeff" + BEFORE.replace("\n", "\r\n"),
    ],
)
def test_comments_and_layout_are_no_change(after):
    assert found(after) == {}


def test_a_changed_condition_does_not_include_its_block():
    assert found(BEFORE.replace("n > LIMIT", "n >= LIMIT"))["Core.step"].statements == [(6, 6)]


def test_a_statement_that_leaves_its_block_has_changed():
    assert found(BEFORE.replace("            n *= 2", "        n *= 2"))["Core.step"].changed == ((8, 8),)


def test_a_deletion_is_located_at_the_next_statement():
    edit = found(BEFORE.replace("            n -= 1\n", ""))["Core.step"]
    assert (edit.changed, edit.gaps) == ((), ((7, 7),))


CHAIN = """\
def step(n):
    if n == 1:
        a()
    elif n == 2:
        b()
    elif n == 3:
        c()
    else:
        d()
"""


@pytest.mark.parametrize("body", ["e()", "a()", "b()"])
@pytest.mark.parametrize("line", [4, 6, 8])
def test_an_inserted_elif_changes_no_other_branch(line, body):
    lines = CHAIN.splitlines(keepends=True)
    lines.insert(line - 1, f"    elif n == 0:\n        {body}\n")
    [edit] = edits("core.py", CHAIN.encode(), "".join(lines).encode())
    assert (edit.statements, edit.removed) == ([(line, line), (line + 1, line + 1)], ())


def test_an_elif_that_becomes_an_if_has_changed():
    [edit] = edits("core.py", CHAIN.encode(), CHAIN.replace("elif n == 3", "if n == 3").encode())
    assert edit.changed == edit.removed == ((6, 6),)


def test_constants_and_renamed_functions_are_changes():
    changed = found(BEFORE.replace("3", "4").replace("step", "advance"))
    assert changed[TOP_LEVEL].changed == ((1, 1),)
    assert changed["Core.step"].is_deleted


def test_a_function_below_a_top_level_condition_is_measured():
    source = b"if True:\n    def step():\n        return 1\n"
    assert unexecuted_statements.statements(edits("core.py", source, source.replace(b"1", b"2"))) == [
        ("core.py", 3)
    ]


KINDS = dedent("""\
    from functools import cache


    class Base:
        def size(self):
            return 1


    class Core(Base):
        @property
        def twice(self):
            return 2 * super().size()

        def step(self, n):
            def inner():
                return n
            try:
                match n:
                    case 0:
                        return 1 // n
                    case 1:
                        return inner()
            except ZeroDivisionError:
                return -1
            if n == 2:
                return self.twice
            elif n == 3:
                return cached(n)


    @cache
    def cached(n):
        return n
    """)


@pytest.mark.nightly_except("2-2-missed2")
@pytest.mark.parametrize(
    ("n", "result", "missed"),
    [
        (0, -1, {6, 12, 16, 21, 22, 25, 26, 27, 28, 33}),
        (1, 1, {6, 12, 19, 20, 23, 24, 25, 26, 27, 28, 33}),
        (2, 2, {16, 19, 20, 21, 22, 23, 24, 27, 28, 33}),
        (3, 3, {6, 12, 16, 19, 20, 21, 22, 23, 24, 26}),
    ],
)
def test_probes_mark_exactly_the_executed_statements(tmp_path, n, result, missed):
    file = tmp_path.resolve() / f"probed_{n}.py"
    file.write_text(KINDS)
    module = module_of(str(file))
    code = module.Core.step.__code__
    signatures = {5, 11, 15, 32}
    wanted = unexecuted_statements.statements(edits(str(file), b"", KINDS.encode()))
    with probes.probing(wanted) as marks:
        probes.attach()
        assert module.Core().step(n) == result
        assert {line for _, line in set(wanted) - marks.executed()} - signatures == missed
    assert module.Core.step.__code__ is code


@pytest.mark.parametrize("after_import", ["pass", "gc.freeze()"])  # workers and commands freeze their modules
def test_probes_see_what_another_process_executes(tmp_path, after_import):
    file = tmp_path.resolve() / "elsewhere.py"
    file.write_text(BEFORE)
    program = (
        f"import elsewhere, gc; from harness.sim import probes; {after_import}; "
        "probes.attach(); elsewhere.Core().step(0)"
    )
    with probes.probing([(str(file), 7), (str(file), 9)]) as marks:
        subprocess.run([sys.executable, "-c", program], cwd=tmp_path, check=True)
        assert marks.executed() == {(str(file), 9)}


def test_an_unexecuted_line_is_a_warning_unless_tests_are_required():
    changed = list(found(BEFORE.replace("n -= 1", "n -= 2").replace("return n", "return +n")).values())
    executed = {("core.py", 9)}
    answer = unexecuted_statements.answer(changed, executed, required=False)
    assert answer.verdict == "valid"
    assert [(place.first, place.last) for place in answer.findings[0].places] == [(7, 7)]
    assert unexecuted_statements.answer(changed, executed, required=True).verdict == "invalid"
    assert (
        unexecuted_statements.answer(changed, {*executed, ("core.py", 7)}, required=True).verdict == "valid"
    )


STORE, LOAD, SERVE = "def store():\n    pass\n", "def load():\n    pass\n", "serve()\n"


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (STORE + SERVE, SERVE + STORE),
        (f"@route\n{STORE}@route\n{LOAD}", f"@route\n{LOAD}@route\n{STORE}"),
        (f"if DEBUG:\n    serve()\n{indent(STORE, '    ')}", f"if DEBUG:\n    serve()\n{STORE}"),
        (SERVE, ""),
    ],
)
def test_what_runs_on_import_has_changed(before, after):
    assert [edit.function for edit in edits("kv.py", before.encode(), after.encode())] == [TOP_LEVEL]


@pytest.mark.parametrize("after", [LOAD + STORE + SERVE, LOAD + SERVE, SERVE, STORE + STORE + SERVE])
def test_a_new_or_deleted_definition_moves_nothing(after):
    changed = edits("kv.py", (STORE + SERVE).encode(), after.encode())
    assert changed
    assert TOP_LEVEL not in {edit.function for edit in changed}
