"""What the checker of tasks concludes from long chains of dependencies."""

import pytest

from checkers.coordination.tasks import Tasks
from tests.checkers.histories import History, types

LENGTH = 3000


def chain(*, at_once, **first):
    tasks = [{"name": 0, **first}, *({"name": n, "after": [n - 1]} for n in range(1, LENGTH))]
    h = History()
    for batch in [tasks] if at_once else ([task] for task in tasks):
        h.done(0, "create", {"tasks": batch})
    h.done(0, "claim", {"holder": "a", "lease_ms": 500}, {"name": 0, "token": 1})
    return h


@pytest.mark.parametrize("at_once", [False, True])
@pytest.mark.parametrize(
    ("task", "after", "found"), [(1, LENGTH - 1, ["cycle-accepted"]), (LENGTH - 1, 1, [])]
)
def test_only_an_edit_that_closes_a_chain_is_a_cycle(at_once, task, after, found):
    h = chain(at_once=at_once)
    h.done(0, "edit", {"after": [after]}, key=task)
    assert types(h.judge(Tasks())) == found


@pytest.mark.parametrize(("limits", "verdict"), [({}, "unknown"), ({"max_tries": 1}, "valid")])
def test_a_chain_may_stay_open_if_its_first_task_may_fail(limits, verdict):
    h = chain(at_once=True, **limits)
    h.nemesis("phase", {"name": "final"})
    assert h.judge(Tasks()).verdict == verdict
