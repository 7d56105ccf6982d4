"""Writers, which append rows without waiting for each reply."""

from __future__ import annotations

import asyncio
import contextlib
import math
import os
import threading
from collections.abc import Callable, Coroutine, Iterator
from typing import Any

from .batcher import Batcher, Progress, drain_at_shutdown
from .error import KalamError, WriterError
from .scope import Cancelled, check_cancelled, on_cancel
from .threads import Caller, coroutine_function
from .values import Row, encode, plain

LINGER, BUFFER_SIZE = 0.005, 256 << 10

_INTERRUPTIONS = (KeyboardInterrupt, asyncio.CancelledError, Cancelled)


class Writer:
    """Inserts rows in order and exactly once. Safe for several threads.

    The writers of one client and table share their requests. After a failure, append, flush and
    close raise a WriterError. A with statement closes the writer, or aborts it when interrupted.
    """

    def __init__(self, batcher: Batcher, linger: float, buffer_size: int) -> None:
        if not 0 <= linger < math.inf or not buffer_size > 0:
            raise ValueError("linger must be a number of seconds from 0, and buffer_size must be positive")
        self._batcher, self._linger, self._buffer_size = batcher, linger, buffer_size
        self._progress = Progress()
        self._complete: Callable[[Row, int], Row] = lambda row, _: row  # gets the count of earlier rows

    @property
    def stored(self) -> int:
        """The number of rows that are known to be stored."""
        return self._progress.stored

    @property
    def position(self) -> str:
        """A position for at_least that includes the stored rows; empty if there are none."""
        return self._progress.position

    def append(self, row: object) -> None:
        """Add a copy of a mapping or dataclass, and then wait while the buffer is full."""
        if not self._add(row):
            self._wait(self._has_room)

    def flush(self) -> None:
        """Wait until the rows that were appended before the call are stored."""
        self._wait(self._is_flushed())
        self._batcher.wrote(self.position)  # for an enclosing optimistic block

    def close(self) -> None:
        """End the writer and wait until its rows are stored. An interruption aborts it."""
        with self._closing():
            self.flush()

    def abort(self) -> None:
        """End the writer and discard the rows that were not sent yet."""
        with self._lock():
            self._batcher.stop(self._progress, KalamError({"code": "aborted", "message": "the writer was aborted"}, 0))
            self._progress.closed = True

    def __enter__(self) -> Writer:
        return self

    def __exit__(self, _: object, failure: object, *__: object) -> None:
        if self._leave(failure):
            self.close()

    def _leave(self, failure: object) -> bool:
        """End a with block, and report whether the writer remains to be closed."""
        if isinstance(failure, _INTERRUPTIONS):
            self.abort()
        return not self._progress.closed and not (self._progress.error and isinstance(failure, WriterError))

    def _lock(self) -> contextlib.AbstractContextManager[object]:
        if self._batcher.pid != os.getpid():
            raise RuntimeError("a writer cannot be used after a fork: create one in this process")
        return self._batcher.lock

    def _add(self, row: object) -> bool:
        """Queue a row, and report whether the buffer has room for more."""
        if not isinstance(fields := plain(row), dict):
            raise TypeError(f"a row is a mapping or a dataclass, not a {type(row).__name__}")
        with self._lock():
            self._check()
            if self._progress.closed:
                raise ValueError("the writer is closed")
            self._batcher.add(self._progress, encode(self._complete(fields, self._progress.appended)), self._linger)
            return self._has_room()

    def _check(self) -> None:
        if error := self._progress.error:
            raise error.with_traceback(None)

    def _has_room(self) -> bool:
        return self._progress.buffered < self._buffer_size

    def _is_flushed(self) -> Callable[[], bool]:
        appended = self._progress.appended
        return lambda: self._progress.stored >= appended

    @contextlib.contextmanager
    def _closing(self) -> Iterator[None]:
        with self._lock():
            self._progress.closed = True
        try:
            yield
        finally:
            self.abort()  # it has no effect once all rows are stored

    def _watch(self, done: Callable[[], bool], wake: Callable[[], object]) -> bool:
        """Return false if done, and otherwise have wake called after the next change."""
        with self._lock():
            self._check()
            if done():
                return False
            progress = self._progress
            progress.waiters.append(wake)
            if progress.stored + progress.sent < progress.appended:
                self._batcher.hurry()
            return True

    def _wait(self, done: Callable[[], bool]) -> None:
        while self._watch(done, (changed := threading.Event()).set):
            with on_cancel(changed.set):
                changed.wait()
            check_cancelled()


class AsyncWriter:
    """A Writer for asyncio. Only its requests run in a thread."""

    def __init__(self, sync: Writer) -> None:
        self._sync = sync
        self._loop: asyncio.AbstractEventLoop | None = None

    @property
    def stored(self) -> int:
        """The number of rows that are known to be stored."""
        return self._sync.stored

    @property
    def position(self) -> str:
        """A position for at_least that includes the stored rows; empty if there are none."""
        return self._sync.position

    @coroutine_function
    def append(self, row: object) -> Coroutine[Any, Any, None]:
        """Add a row, and then wait while the buffer is full. Cancellation ends only the wait."""
        if self._loop is not (loop := asyncio.get_running_loop()):
            self._loop, self._sync._progress.context = loop, Caller().context
            drain_at_shutdown(loop, self._sync._batcher)
        return _nothing() if self._sync._add(row) else self._wait(self._sync._has_room)

    async def flush(self) -> None:
        """Wait until the rows that were appended before are stored."""
        await self._wait(self._sync._is_flushed())
        self._sync._batcher.wrote(self.position)

    async def close(self) -> None:
        """End the writer and wait until its rows are stored. Cancellation aborts it."""
        with self._sync._closing():
            await self.flush()

    def abort(self) -> None:
        """End the writer and discard the rows that were not sent yet."""
        self._sync.abort()

    async def __aenter__(self) -> AsyncWriter:
        return self

    async def __aexit__(self, _: object, failure: object, *__: object) -> None:
        if self._sync._leave(failure):
            await self.close()

    async def _wait(self, done: Callable[[], bool]) -> None:
        loop, changed = asyncio.get_running_loop(), asyncio.Event()

        def wake() -> None:
            with contextlib.suppress(RuntimeError):  # the loop has been closed
                loop.call_soon_threadsafe(changed.set)

        while self._sync._watch(done, wake):
            await changed.wait()
            changed.clear()


async def _nothing() -> None:
    pass
