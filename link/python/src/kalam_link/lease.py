"""A worker's hold on a job."""

from __future__ import annotations

import contextlib
import contextvars
import functools
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Any

from .error import KalamError, may_pass
from .scope import Cancelled
from .threads import later
from .transport import SQL
from .values import Row

if TYPE_CHECKING:
    from .client import Client

_QUICK_JOB = 0.1
"""A job that ends within these seconds needs no request for its lease."""

_SHORTEST_RENEWAL = 1.0

_EXTENDED_AFTER = 2
"""After this many renewals, the time that the handler has set is past."""

_LONGEST_ERROR = 2000
"""This many characters of an error are recorded with its job."""


def _interval(seconds: float) -> str:
    return f"{1000 * seconds:.0f} milliseconds"


def _is_conflict(error: Exception) -> bool:
    return isinstance(error, KalamError) and error.code == "version_conflict"


class Lease:
    """The lease of a job. The name of the queue is quoted.

    Every update of the job changes its offset, but only TAKE counts an attempt, so the worker holds
    the job for as long as the number of attempts is the same.
    """

    def __init__(self, client: Client, queue: str, job: Row) -> None:
        self._client, self._queue, self._job = client, queue, job  # the handler can modify job
        self._id, self._offset, self._due = job["_job"], job["_offset"], job["_due"]
        self._held = f"WHERE _job = {self._id:d} AND _attempts = {job['_attempts']:d}"
        self._failure: Exception | None = None  # of the last renewal
        self._length = 0.0  # of the lease, if the handler has used a notable part of it
        self._updated: KalamError | None = None  # the conflict that has revealed an update by the handler
        self._distant = False  # the last update has set a time at least half a lease away
        self._outlasted = 0  # renewals since a distant update

    @contextlib.contextmanager
    def renewing(self, report: Callable[[Exception], None]) -> Iterator[None]:
        """Renew the lease during a block. report gets the error of the last renewal."""
        done = threading.Event()
        thread = later(0, functools.partial(contextvars.copy_context().run, self._renew, done))

        def finish() -> None:
            done.set()
            thread.join()
            if self._failure and not _is_conflict(self._failure):
                report(self._failure)

        try:
            yield
        except Exception:
            finish()
            raise
        finally:
            done.set()  # an interruption does not wait for a request
        finish()

    def acknowledge(self, sql: str, params: Sequence[Any]) -> None:
        """Delete the job and commit the statements, unless another worker has taken the job.

        A handler that updates its job and returns no statements has postponed it, unless the update
        was a mere extension: it set a distant time, and the handler was still running at that time.
        """

        def write() -> None:
            if self._updated and not sql and self._outlasted < _EXTENDED_AFTER:
                raise self._updated
            if sql and self._length:  # a later renewal would invalidate the transaction
                with contextlib.suppress(KalamError):  # the transaction reports a lasting error
                    self._extend(self._length, 0.9)
            self._client.exec(f"BEGIN; DELETE FROM {self._queue} {self._unchanged()}; {sql}\n; COMMIT", params)

        self._while_held(write)

    def postpone(self, seconds: float, cause: Exception) -> None:
        """Delay the job with its cause, unless the lease is lost or the handler changed it."""
        if self._updated:
            return
        update = f"UPDATE {self._queue} SET _due = now() + $1::INTERVAL"
        text = f"{type(cause).__name__}: {cause}"[:_LONGEST_ERROR].encode(errors="replace").decode()
        try:
            try:
                self._rows(f"{update}, _error = $2 {self._unchanged()}", _interval(seconds), text)
            except KalamError as error:
                if _is_conflict(error) or may_pass(error):
                    raise
                # The queue may lack the column, or the user the privilege.
                self._rows(f"{update} {self._unchanged()}", _interval(seconds))
        except KalamError as error:
            if not _is_conflict(error):
                raise

    def _renew(self, done: threading.Event) -> None:
        """Extend the lease whenever less than 45 % of it remains, by the server's clock.

        This does not shorten a lease that the handler has extended.
        """
        began, length, pause = time.monotonic(), 0.0, _QUICK_JOB
        while not done.wait(pause):
            pause, self._failure = length / 5 or _SHORTEST_RENEWAL, None
            try:
                if length:
                    self._while_held(functools.partial(self._extend, length, 0.45), length)
                    self._outlasted += self._distant
                else:
                    left = (self._due - self._rows("SELECT now() AS now")[0]["now"]).total_seconds()
                    length = max(left + time.monotonic() - began, _SHORTEST_RENEWAL)
                    pause = max(left - 0.4 * length, 0)
            except Cancelled:
                return
            except Exception as error:
                self._failure = error
        if time.monotonic() - began > 0.1 * length:
            self._length = length

    def _extend(self, length: float, share: float) -> None:
        """Restore the lease if less than a share of its length remains, or raise a conflict."""
        sql = (
            f"UPDATE {self._queue} SET _due = now() + $1::INTERVAL {self._unchanged()}"
            " AND _due < now() + $2::INTERVAL RETURNING _offset"
        )
        self._follow(self._rows(sql, _interval(length), _interval(share * length)))

    def _while_held(self, write: Callable[[], None], length: float = 0.0) -> None:
        """Repeat a write for as long as it conflicts with an update by the handler."""
        while True:
            try:
                write()
                return
            except KalamError as error:
                if not _is_conflict(error):
                    raise
                tried = self._offset
                distant = "(_due >= _timestamp + $1::INTERVAL) IS TRUE AS distant"
                sql = f"SELECT _offset, {distant} FROM {self._queue} {self._held}"
                rows = self._rows(sql, _interval(length / 2), at_least="latest")
                self._follow(rows)
                if self._offset == tried:
                    raise
                self._updated, self._distant, self._outlasted = error, rows[0]["distant"], 0

    def _unchanged(self) -> str:
        return f"WHERE _job = {self._id:d} AND _offset = {self._offset:d}"

    def _follow(self, rows: list[Row]) -> None:
        for row in rows:
            self._offset = self._job["_offset"] = row["_offset"]

    def _rows(self, sql: str, *params: str, at_least: str | None = None) -> list[Row]:
        """Run a statement that does not wait for the client's other writes."""
        statement = self._client._statement(sql, params, at_least)
        return self._client._results(lambda: self._client._transport.post(SQL, statement))[0].rows
