"""Cancellation of blocking calls."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Iterator
from contextvars import ContextVar


class Cancelled(BaseException):
    """Unwinds a cancelled call. It is not an Exception, so nothing retries or reports it."""


class Signal:
    """Wakes those who wait for something. Safe for several threads."""

    def __init__(self) -> None:
        self._listeners: list[tuple[int, Callable[[], object]]] = []

    @contextlib.contextmanager
    def calling(self, listener: Callable[[], object]) -> Iterator[None]:
        """Register a listener for the duration of a block."""
        self._listeners.append(entry := (os.getpid(), listener))
        try:
            yield
        finally:
            self._listeners.remove(entry)

    def send(self) -> None:
        for pid, listener in self._listeners.copy():
            if pid == os.getpid():  # a forked process must not interrupt its parent's sockets
                listener()


class Scope:
    """Lets another thread cancel the calls that run while this is the current scope."""

    def __init__(self) -> None:
        self.cancelled = False
        self.signal = Signal()

    def cancel(self) -> None:
        self.cancelled = True
        self.signal.send()


current_scope: ContextVar[Scope | None] = ContextVar("scope", default=None)


def check_cancelled() -> None:
    if (scope := current_scope.get()) and scope.cancelled:
        raise Cancelled


@contextlib.contextmanager
def on_cancel(wake: Callable[[], object]) -> Iterator[None]:
    """Call wake if the current scope is cancelled during a block."""
    scope = current_scope.get()
    with scope.signal.calling(wake) if scope else contextlib.nullcontext():
        check_cancelled()
        yield
