"""Runs a coroutine without a task, so that it starts and continues without a turn of the event loop.

Those turns are a large part of a request's cost. Code that runs like this has no task of its own, so it cannot use
``asyncio.timeout``, ``asyncio.wait_for`` or a task group. Users' coroutines therefore always get a task.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from contextvars import copy_context
from typing import Any, TypeVar

T = TypeVar("T")


class Eager(asyncio.Future[T]):
    """The result of a coroutine, which runs at once until it has to wait. ``on_end`` is called when it ends."""

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        coroutine: Coroutine[Any, Any, T],
        on_end: Callable[[Eager[T]], None] | None = None,
    ) -> None:
        super().__init__(loop=loop)  # to look the loop up takes a system call
        self._coroutine = coroutine
        self._on_end = on_end
        self._variables = copy_context()
        self._awaited: asyncio.Future[Any] | None = None
        self._must_cancel = False
        self.resume()

    def cancel(self, msg: Any = None) -> bool:
        """Raise CancelledError in the coroutine, at the event loop's next turn."""
        if self.done():
            return False
        self._must_cancel = True
        if self._awaited is not None:
            self._awaited.cancel(msg)
        return True

    def resume(self, _: object = None) -> None:
        """Run the coroutine until it has to wait again."""
        self._awaited = None
        try:
            if self._must_cancel:
                self._must_cancel = False
                awaited = self._variables.run(self._coroutine.throw, asyncio.CancelledError())
            else:
                awaited = self._variables.run(self._coroutine.send, None)
        except StopIteration as e:
            self.set_result(e.value)
        except asyncio.CancelledError:
            super().cancel()
        except Exception as e:  # noqa: BLE001  whoever awaits this future raises it
            self.set_exception(e)
        except BaseException:  # such as KeyboardInterrupt, which must reach the event loop
            super().cancel()
            raise
        else:
            self._await(awaited)
            return
        if self._on_end is not None:
            self._on_end(self)

    def _await(self, awaited: asyncio.Future[Any] | None) -> None:
        if awaited is None:  # from ``asyncio.sleep(0)``
            self.get_loop().call_soon(self.resume)
            return
        awaited._asyncio_future_blocking = False  # noqa: SLF001  as a task does
        awaited.add_done_callback(self.resume)
        self._awaited = awaited
        if type(awaited) is Handover:
            awaited.resume = self.resume
        if self._must_cancel:
            awaited.cancel()


class Handover(asyncio.Future[T]):
    """A future for one waiter. If that is an ``Eager``, it continues within the call that gives the result."""

    resume: Callable[[Any], None] | None = None

    def give(self, result: T) -> None:
        """Set the result, unless the future is done."""
        if self.done():
            return
        if self.resume is None:
            self.set_result(result)
            return
        self.remove_done_callback(self.resume)
        self.set_result(result)
        self.resume(self)
