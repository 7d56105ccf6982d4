"""Sends the rows of writers."""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import contextvars
import logging
import math
import os
import secrets
import threading
import time
import weakref
from collections.abc import AsyncGenerator, Callable, Iterable
from dataclasses import dataclass, field

from .error import KalamError, WriterError, may_pass
from .scope import Scope, current_scope
from .session import Session
from .threads import Pool, exiting
from .transport import Request, Transport
from .values import decode

_log = logging.getLogger("kalam_link")

_MAX_ROWS, _MAX_BYTES = 1000, 256 << 10
"""Limits of a batch. The server stores up to 1,000 rows and 1 MiB atomically."""

_IDLE = 1.0
"""Seconds after which an idle thread ends."""


@dataclass(eq=False)
class Progress:
    """The state of one writer. The lock of its Batcher guards it."""

    context: contextvars.Context = field(default_factory=contextvars.copy_context)
    """In which the token function and on_retry run."""
    appended: int = 0
    stored: int = 0
    sent: int = 0
    """Rows in the current request."""
    buffered: int = 0
    """Bytes of the rows that are not stored yet."""
    position: str = ""
    closed: bool = False
    error: WriterError | None = None
    waiters: list[Callable[[], object]] = field(default_factory=list)
    """Each is called once, when stored or error changes."""

    def notify(self) -> None:
        while self.waiters:
            self.waiters.pop()()


_Rows = list[tuple[Progress, bytes]]


class Batcher:
    """Sends the rows of all writers of one table and user, one batch at a time.

    A batch is a single insert, because the server's cost is mostly for each commit and idempotency
    key. A refused batch stores nothing. It is bisected until the refused row is sent alone, so that
    the rows before it and those of other writers are stored.

    The callers of add, hurry and stop hold lock.
    """

    def __init__(self, transport: Transport, session: Session, path: str, wrote: Callable[[str], None]) -> None:
        self._transport, self._session, self._path, self.wrote = transport, session, path, wrote
        self.pid = os.getpid()
        self.lock = threading.RLock()
        self._due_changed = threading.Condition(self.lock)
        self._settled = threading.Condition(self.lock)
        self._queue: _Rows = []
        self._due = math.inf  # when the queue is sent
        self._running = False
        self._batch: _Rows = []  # being sent
        self._request = Scope()  # of the batch
        self._suspects = 0  # a refused row is among this many at the start of the queue
        # The key outlasts a refusal, so that a delayed attempt of the refused batch cannot be
        # applied in addition to its parts.
        self._key = secrets.token_hex(16)
        _batchers.add(self)

    def add(self, writer: Progress, row: bytes, linger: float) -> None:
        if not self._running:
            threading.Thread(target=self._run, name="kalam-link", daemon=True).start()
            self._running = True
        writer.appended += 1
        writer.buffered += len(row)
        self._queue.append((writer, row))
        self.hurry(linger if len(self._queue) < _MAX_ROWS else 0)

    def hurry(self, within: float = 0) -> None:
        """Have the queue sent within so many seconds."""
        if self._queue and (due := time.monotonic() + within) < self._due:
            self._due = due
            self._due_changed.notify()

    def stop(self, writer: Progress, cause: BaseException) -> None:
        """End a writer and discard its queued rows, unless it has ended already."""
        if writer.error or (writer.closed and writer.stored == writer.appended):
            return
        writer.error = WriterError(writer.stored, writer.sent, cause)
        writer.notify()
        self._settled.notify_all()
        self._queue = [row for row in self._queue if row[0] is not writer]
        if not self._queue:
            self._due = math.inf
            self._due_changed.notify()
        if self._batch and all(other.error for other, _ in self._batch):
            self._request.cancel()

    def send_now(self) -> dict[Progress, int]:
        """End the lingering, and return the number of appended rows of each waiting writer."""
        with self.lock:
            self.hurry()
            return {writer: writer.appended for writer, _ in self._batch + self._queue}

    def wait_for(self, counts: dict[Progress, int]) -> None:
        """Wait until each writer has stored so many rows, or has stopped."""
        with self.lock:
            self._settled.wait_for(lambda: all(writer.error or writer.stored >= n for writer, n in counts.items()))

    def _run(self) -> None:
        while batch := self._take():
            position, error = "", None
            request = Request(self._session, self._path, b"[%s]" % b",".join([row for _, row in batch]), self._key)
            try:
                position = batch[0][0].context.copy().run(self._send, request)
                self.wrote(position)
            except BaseException as caught:
                error = caught
            with self.lock:
                self._batch = []
                self._settle(batch, request, position, error)
                self._settled.notify_all()

    def _take(self) -> _Rows:
        """Wait until rows are due, and return the next batch. It is empty if the thread ends."""
        with self.lock:
            while (left := self._due - time.monotonic()) > 0:
                if not self._due_changed.wait(min(left, _IDLE)) and not self._queue:
                    self._running = False
                    return []
            self._request, size = Scope(), 0
            for writer, row in self._queue[: (self._suspects + 1) // 2 or _MAX_ROWS]:
                size += len(row) + 1
                if self._batch and size > _MAX_BYTES:
                    break
                self._batch.append((writer, row))
                writer.sent += 1
            del self._queue[: len(self._batch)]
            if not self._queue:
                self._due = math.inf
            return self._batch

    def _send(self, request: Request) -> str:
        current_scope.set(self._request)
        reply = self._transport.send(request)
        return str(decode(reply.body)["position"])

    def _settle(self, batch: _Rows, request: Request, position: str, error: BaseException | None) -> None:
        """Pass the outcome of a batch to its writers."""
        code = error.code if isinstance(error, KalamError) else ""
        if error and _is_conclusive(error):
            for writer, _ in batch:
                writer.sent -= 1
            # After a single row the next is also sent alone, as a missing table refuses them all.
            self._suspects = len(batch)
            if len(batch) == 1:
                self._fail(batch, error)
            else:
                self._queue[:0] = [row for row in batch if not row[0].error]
                self.hurry()
            return
        self._key, self._suspects = secrets.token_hex(16), max(self._suspects - len(batch), 0)
        if not error or code == "already_applied":
            for writer, row in batch:
                writer.sent -= 1
                writer.stored += 1
                writer.buffered -= len(row)
                writer.position = position or writer.position
                writer.notify()
        elif code == "idempotency_mismatch":  # a refused batch was applied after all
            for writer, _ in self._queue:
                writer.sent += 1
            self._fail(batch + self._queue, error)
        else:
            if not request.delivered:
                for writer, _ in batch:
                    writer.sent -= 1
            # The queued rows have waited through the same outage.
            self._fail(batch + self._queue if request.expired else batch, error)

    def _fail(self, rows: _Rows, error: BaseException) -> None:
        """Stop the writers of rows. The error is logged if no call is there to raise it."""
        for writer, _ in rows:
            unnoticed = not writer.error and not writer.waiters
            self.stop(writer, error)
            if unnoticed:
                _log.warning("%s", writer.error)


def _is_conclusive(error: BaseException) -> bool:
    """Report whether an error proves that no attempt has stored the batch."""
    if not isinstance(error, KalamError) or may_pass(error):
        return False
    if error.code == "http_status":
        return error.status == 413
    return 400 <= error.status < 500 and error.code not in ("already_applied", "idempotency_mismatch", "unauthorized")


def drain(batchers: Iterable[Batcher]) -> None:
    """Wait until the rows that were added before the call are stored or discarded."""
    own = [batcher for batcher in batchers if batcher.pid == os.getpid()]  # not those of a parent process
    for batcher, counts in [(batcher, batcher.send_now()) for batcher in own]:
        batcher.wait_for(counts)


_batchers = weakref.WeakSet[Batcher]()
_loops: dict[asyncio.AbstractEventLoop, tuple[weakref.WeakSet[Batcher], AsyncGenerator[None]]] = {}


def drain_at_shutdown(loop: asyncio.AbstractEventLoop, batcher: Batcher) -> None:
    """Drain a batcher before the running loop ends, while asynchronous callbacks can still run.

    The only hook for that is shutdown_asyncgens, which closes the suspended generators.
    """
    if loop not in _loops:
        for other in list(_loops):
            if other.is_closed():
                _loops.pop(other, None)
        batchers = weakref.WeakSet[Batcher]()
        _loops[loop] = batchers, (generator := _drain_on_close(loop, batchers))
        with contextlib.suppress(StopIteration):
            generator.asend(None).send(None)
    _loops[loop][0].add(batcher)


async def _drain_on_close(loop: asyncio.AbstractEventLoop, batchers: Iterable[Batcher]) -> AsyncGenerator[None]:
    try:
        yield
    finally:
        del _loops[loop]
        waiting = list(batchers)
        await asyncio.wrap_future(Pool(1).submit(lambda: drain(waiting)))


@atexit.register
def _drain_all() -> None:
    exiting.set()
    drain(list(_batchers))
