"""The limit on the complexity of new functions, which `make lint` applies."""

import runpy
from pathlib import Path

problems = runpy.run_path(str(Path(__file__).parents[1] / ".ci" / "complexity.py"))["problems"]


def function(name: str, complexity: int) -> str:
    branches = "".join(f"    if x == {n}:\n        return {n}\n" for n in range(complexity - 1))
    return f"def {name}(x):  # noqa: C901\n{branches}"


def test_only_a_new_function_above_the_limit_fails(tmp_path: Path) -> None:
    (tmp_path / "a.py").write_text(function("older", 20) + function("simple", 15) + function("newer", 16))
    (line,) = problems(tmp_path, ("a.py:older",))
    assert line.startswith("a.py:newer ")


def test_a_simplified_function_must_leave_the_list(tmp_path: Path) -> None:
    (tmp_path / "a.py").write_text(function("older", 15))
    (line,) = problems(tmp_path, ("a.py:older",))
    assert line.startswith("a.py:older ")
