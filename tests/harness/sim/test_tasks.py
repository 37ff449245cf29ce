"""The simulator's coroutines."""

import pytest

from harness.sim.tasks import SimMailbox, Task, wait


@pytest.mark.parametrize("is_closed", [False, True])
def test_the_cleanup_of_a_task_resumes_another_unless_the_task_was_abandoned(is_closed):
    mailbox, received = SimMailbox(), []

    async def read():
        received.append(await wait(lambda wake: setattr(mailbox, "reader", wake)))

    async def write():
        try:
            await wait(lambda _: None)
        finally:
            mailbox.put("done")

    reader, writer = Task(read()), Task(write())
    reader.step(None)
    writer.step(None)
    if is_closed:
        writer.close()
    else:
        writer.step(None)
    assert received == ([] if is_closed else ["done"])
