"""An uncompiled build says how to get the faster one."""

import pytest

from harness.cli.common import say_if_uncompiled


@pytest.mark.parametrize(("is_compiled", "pure", "hints"), [(False, "", 1), (False, "1", 0), (True, "", 0)])
def test_the_hint_comes_only_if_it_helps(capfd, monkeypatch, is_compiled, pure, hints):
    monkeypatch.setattr("harness.cli.common.COMPILED", is_compiled)
    monkeypatch.setattr("harness.compiled.extensions", lambda: {"any": None})
    monkeypatch.setenv("SPLITBRAIN_PURE", pure)
    say_if_uncompiled()
    assert capfd.readouterr().out.count("`make setup`") == hints
