"""The connection that all live results of a client share."""

from __future__ import annotations

import contextlib
import contextvars
import functools
import math
import os
import threading
import time
import weakref
from collections.abc import Callable, Generator, Iterator
from typing import TYPE_CHECKING, Any

from .error import KalamError, may_pass
from .order import Turn
from .pendingwrites import PendingWrites, State, Write
from .reconnect import reconnecting, renew
from .retry import has_lasted, pause
from .rowlist import Changes, RowList
from .scope import Cancelled, Scope, current_scope
from .session import Session
from .threads import later
from .transport import Transport

if TYPE_CHECKING:
    from .liveresult import LiveResult

_GATHER = 0.005
"""Seconds before a request starts, so that results that are opened together need only one."""

_ANSWER_WITHIN = 1.0
"""Seconds for which a new request waits for the first state of the previous one.

Otherwise frequent changes of the set would keep all results from advancing.
"""

_CONFIRM_WITHIN = 1.0
"""A write that changes no result causes no event. After these seconds, a new state is requested."""

_FINISH_WITHIN = 5.0
"""An unfinished write delays newer states by at most these seconds, and is then withdrawn."""

_MISSING_TABLE = {"unknown_table": math.inf, "unknown_namespace": math.inf, "forbidden": 300.0}
"""The errors that can mean a missing table, and for how many seconds they are retried.

The server does not tell a user without privileges whether a table exists.
"""


class LiveSet:
    """Runs the live results of a client as one set of queries, which the server advances together.

    When a result is added or removed, a new request resumes the others at their positions. Each
    request has its own thread. The lock guards the set and its results, and is never held for I/O.
    """

    def __init__(self, transport: Transport, read_own_writes: bool) -> None:
        self._transport, self._read_own_writes = transport, read_own_writes
        self.results: list[LiveResult] = []
        self._blocks = contextvars.ContextVar[tuple[Write, ...]]("optimistic", default=())
        self._context = contextvars.Context()  # in which the token function and on_retry run
        transport.on_write = functools.partial(_note_write, self._blocks)
        self._reset()
        _sets.add(self)

    def _reset(self) -> None:
        self.lock = threading.RLock()
        self.writes = PendingWrites()
        self._request = Scope()
        self._sent: set[RowList] = set()  # the lists of the request
        self._replaceable = threading.Event()  # the request has delivered a state, or is useless
        self._retried: Scope | None = None  # the last request for which a retry was scheduled
        self._requested: list[Write] = []  # the writes that the states of the request include
        self._starting = self._confirming = False
        self._delay: threading.Timer | None = None  # runs while writes delay all states
        self._failures = 0  # consecutive requests in which a query has failed temporarily
        self._complete_since: float | None = None  # since when all queries have been running

    def forked(self) -> None:
        """Fail the results that a child process has inherited without their thread."""
        self._reset()
        self._fail(self._lists(), RuntimeError("the live result was opened before a fork: open it again"), False)

    def add(self, result: LiveResult) -> None:
        with self.lock:
            if result in self.results:
                raise RuntimeError("the live result is already open")
            self._context = contextvars.copy_context()
            self.results.append(result)
            result.reset()
            result.render()
            self.restart()

    def remove(self, result: LiveResult) -> None:
        with self.lock:
            if result in self.results:
                self.results.remove(result)
                if not self.results:
                    self.writes = PendingWrites()
                result.changed.send()
                self.restart()

    def change_user(self) -> None:
        """Discard the rows of the former user, and start all queries again."""
        with self.lock:
            self.writes = PendingWrites()
            for result in self.results:
                result.reset()
            self._show()
            self.restart()

    def restart(self) -> None:
        """Replace the request. The caller holds the lock."""
        if self._sent.isdisjoint(self._lists()):
            self._request.cancel()
            self._replaceable.set()
        if self.results and not self._starting:
            self._later(_GATHER, self._run)
            self._starting = True

    @contextlib.contextmanager
    def writing(self) -> Iterator[Write]:
        """Treat the requests of a block as one optimistic write."""
        with self.lock:
            write = self.writes.begin()
        token = self._blocks.set((*self._blocks.get(), write))
        failed = True
        try:
            yield write
            failed = False
        finally:
            with self.lock:
                self.writes.finish(write, failed)
                self._show()
                if write in self.writes.pending and not write.positions:
                    self.restart()
                self._confirm_later()
            self._blocks.reset(token)

    def wrote(self, position: str) -> None:
        """Record the position of a response in the enclosing optimistic blocks."""
        for write in self._blocks.get():
            if position and not write.finished:
                write.positions.append(position)
                self._transport.seen.add(position)

    def _confirm_later(self) -> None:
        def confirm() -> None:
            with self.lock:
                self._confirming = False
                if (due & self.writes.pending).difference(self._requested):
                    self.restart()
                else:
                    self._confirm_later()

        if not self._confirming and (due := set(self.writes.finished()).difference(self._requested)):
            self._later(_CONFIRM_WITHIN, confirm)
            self._confirming = True

    def _unblock(self) -> None:
        with self.lock:
            if self._delay is threading.current_thread():  # it was not cancelled meanwhile
                self.writes.unblock()
                self._show()

    def _later(self, seconds: float, call: Callable[[], None]) -> threading.Timer:
        return later(seconds, functools.partial(self._context.copy().run, call))

    def _lists(self) -> list[RowList]:
        return [rows for result in self.results for rows in result.lists()]

    def _show(self) -> None:
        state = self.writes.take()
        if self._delay and (state or not self.writes.delays()):
            self._delay.cancel()
            self._delay = None
        if self.writes.delays() and not self._delay:
            self._delay = self._later(_FINISH_WITHIN, self._unblock)
        for result in self.results:
            if state:
                result.accept(state)
            result.render()

    @contextlib.contextmanager
    def _current(self, session: Session) -> Iterator[None]:
        """Hold the lock, or end the thread if its request has been replaced."""
        with self.lock:
            if session.ended:
                raise Cancelled
            session.check()
            yield

    def _run(self) -> None:
        self._replaceable.wait(_ANSWER_WITHIN)
        with self.lock:
            self._request.cancel()
            self._replaceable.clear()
            self._starting, self._request, self._sent = False, Scope(), set(self._lists())
            current_scope.set(self._request)
            session = self._transport.current

        def lost(error: Exception) -> None:
            with self._current(session):
                self._fail(self._lists(), error, temporary=True)

        with contextlib.suppress(Cancelled):
            try:
                wake = threading.Event()
                for _ in reconnecting(self._transport, session, lambda: self._connection(session), wake, lost=lost):
                    pass
            except Exception as error:
                with self._current(session):
                    if isinstance(error, KalamError) and error.code == "forbidden":
                        # A dropped table may have had the user's only grant.
                        self._replaceable.set()
                        for rows in self._lists():
                            self._ended(rows, error)
                        return
                    # New queries may have taken the set past a limit; the others try again.
                    added = [rows for rows in self._lists() if not rows.position]
                    self._fail(added or self._lists(), error, temporary=False)
                    if self._lists():
                        self.restart()

    def _connection(self, session: Session) -> Generator[None, None, None]:
        """Process the events of one connection, and yield after each consistent state."""
        with self._current(session):
            lists, self._requested = self._lists(), self.writes.finished()
            queries = [{**rows.request, "from": rows.position} if rows.position else rows.request for rows in lists]
            request: dict[str, Any] = {"queries": queries}
            if not all(write.positions for write in self._requested):
                request["at_least"] = "latest"
            elif (self._requested or self._read_own_writes) and (seen := str(self._transport.seen)):
                request["at_least"] = seen
        if not lists:
            raise Cancelled
        running = {i: Changes() for i in range(len(lists))}
        with self._transport.stream(session, "/v1/subscribe", request, lambda _: None, lambda: False) as stream:
            for frame in stream.frames():
                if frame.event == "error":
                    raise KalamError(frame.data["error"], 0)
                if frame.event == "expiring":
                    self._renew(session, max(changes.id for changes in running.values()))
                elif frame.event == "consistent":
                    with self._current(session):
                        self._advance(lists, running, frame.data)
                    yield
                elif frame.event == "ended":
                    with self._current(session):
                        self._ended(lists[frame.data["query"]], KalamError(frame.data["error"], 0))
                        del running[frame.data["query"]]
                        if not running:
                            self._replaceable.set()
                            raise Cancelled
                elif changes := running.get(frame.data.get("query")):
                    changes.add(frame)
                    if frame.event in ("subscribed", "warnings"):
                        with self._current(session):
                            self._warn(lists[frame.data["query"]], tuple(frame.data.get("warnings", ())))

    def _warn(self, rows: RowList, warnings: tuple[str, ...]) -> None:
        """Show changed warnings at once, because no consistent state need follow."""
        if warnings != rows.warnings:
            rows.warnings = warnings
            for result in self.results:
                result.render()

    def _renew(self, session: Session, query: str) -> None:
        """Renew the token in another thread, so that events are read in the meantime."""

        def run() -> None:
            with contextlib.suppress(Cancelled):
                renew(self._transport, session, query, lambda: False)

        later(0, functools.partial(contextvars.copy_context().run, run))

    def _advance(self, lists: list[RowList], running: dict[int, Changes], consistent: dict[str, Any]) -> None:
        state = State(consistent["position"], self._requested, {})
        for i, changes in running.items():
            if position := consistent["queries"][i]:
                lists[i].advance(changes, position)
                lists[i].missing_until = 0
                state.results[lists[i]] = lists[i].rows, changes.columns
        if len(state.results) == len(lists) and self._complete_since is None:
            self._complete_since = time.monotonic()
        self._replaceable.set()
        self.writes.offer(state)
        self._show()

    def _ended(self, rows: RowList, error: KalamError) -> None:
        def retry() -> None:
            with self.lock:
                if not request.cancelled:
                    self._failures += 1
                    self.restart()

        request = self._request
        self._transport.seen.forget_if_lost(error)
        if error.code in _MISSING_TABLE:
            rows.await_table(_MISSING_TABLE[error.code])
        temporary = may_pass(error) or error.code == "invalid_position" or time.monotonic() < rows.missing_until
        if self._complete_since is not None and (not may_pass(error) or has_lasted(self._complete_since)):
            self._failures = 0
        self._complete_since = None
        if temporary and self._retried is not request:
            self._retried = request
            self._later(pause(self._failures, error), retry)
        self._fail([rows], error, temporary)

    def _fail(self, lists: list[RowList], error: Exception, temporary: bool) -> None:
        for rows in lists:
            self.writes.withdraw(rows)
            rows.error = None if temporary else error
        for result in self.results:
            result.fail(lists, error)
        self._show()


def _note_write(blocks: contextvars.ContextVar[tuple[Write, ...]], turn: Turn) -> None:
    for write in blocks.get():
        write.first = write.first or turn


_sets = weakref.WeakSet[LiveSet]()


def _after_fork() -> None:
    for live_set in _sets:
        live_set.forked()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
