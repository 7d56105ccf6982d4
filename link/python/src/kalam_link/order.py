"""The order of writes."""

from __future__ import annotations

import re
import threading
import time
from collections import deque

from .connections import Reply
from .scope import on_cancel
from .shared import MAX_BYTES, MAX_WRITES

_LEAST_OVERDUE = 0.05
_OVERDUE_FACTOR = 4
"""A write is overdue after this many times the usual latency, and at least _LEAST_OVERDUE s."""

_CATCH_UP_WRITES = 64
"""How many writes still join the line after the trouble has passed.

Without a limit the line of a busy client would never end.
"""


class Turn:
    """The place of one write."""

    def __init__(self) -> None:
        self.called = self.sent = time.monotonic()
        self.in_line = False  # it is sent when it is first, and later writes wait for it
        self.failing = False  # it is being retried
        self.attempted = False  # the server may have received it
        self.large = False  # its upload can take seconds on a slow link
        self.left = False
        self.ready = threading.Event()  # it may be sent
        self.text = b""  # its form in a shared request; empty: it cannot share one, or not yet
        self.answer: Reply | None = None  # from the request of an earlier write


class WriteOrder:
    """Keeps retries and outages from reordering writes. Safe for several threads.

    While the server answers, writes are sent at once: calls that overlap for a moment have no order
    that a program could rely on. As soon as a write fails or is overdue, the writes form a line.
    They are then sent one at a time, in the order of the calls, until the line is empty.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._turns: deque[Turn] = deque()  # of unfinished writes, in the order of the calls
        self._latency = 0.0  # moving average of writes that were answered
        self._room = 0  # how many more may join the line after an outage
        self._outage: tuple[float, Exception] | None = None  # its start and its last failure
        self._resume = 0.0  # until when the server has asked for a pause

    def enter(self) -> Turn:
        """Give a write its place. The caller calls leave."""
        with self._lock:
            turn, overdue = Turn(), max(_LEAST_OVERDUE, _OVERDUE_FACTOR * self._latency)
            if self._turns and not (first := self._turns[0]).in_line and turn.called - first.sent > overdue:
                first.in_line, self._room = True, _CATCH_UP_WRITES
            if not any(other.in_line for other in self._turns):
                turn.ready.set()
            elif self._outage:  # it outlasts the writes that give up
                turn.in_line = True
            elif self._room > 0:
                turn.in_line, self._room = True, self._room - 1
            self._turns.append(turn)
            return turn

    def enter_line(self) -> Turn:
        """Like enter, but the write waits for all earlier ones even while the server answers."""
        with self._lock:
            turn = Turn()
            turn.in_line = True
            if not self._turns:
                turn.ready.set()
            self._turns.append(turn)
            return turn

    def sharing(self, first: Turn) -> list[Turn]:
        """Return the writes that the request of the first one can carry, and mark them as sent."""
        with self._lock:
            turns, size = list[Turn](), 0
            if first.left or first is not self._turns[0]:
                return turns
            for turn in self._turns:
                size += len(turn.text)
                waits = turn is first or not (turn.ready.is_set() or turn.failing or turn.answer)
                if not waits or not turn.text or size > MAX_BYTES or len(turns) == MAX_WRITES:
                    break
                turn.attempted = True
                turns.append(turn)
            return turns

    def failed(self, turn: Turn, error: Exception) -> None:
        """Note that an attempt has failed, and that the write will be sent again."""
        with self._lock:
            if turn.left:  # it has been cancelled
                return
            for other in self._turns:
                other.in_line = True
            turn.failing, self._room = True, _CATCH_UP_WRITES
            self._outage = (self._outage[0] if self._outage else time.monotonic(), error)
            if turn is not self._turns[0]:
                turn.ready.clear()

    def postpone(self, seconds: float) -> None:
        """Note that the server has asked for a pause, which outlasts a write that gives up."""
        self._resume = max(self._resume, time.monotonic() + seconds)

    def remaining_pause(self, deadline: float) -> float:
        """Return the seconds until writes may be sent again during an outage.

        If that is after the deadline, raise the error of the earlier write.
        """
        outage, left = self._outage, self._resume - time.monotonic()
        if not outage or left <= 0:
            return 0.0
        if self._resume > deadline:
            raise outage[1]
        return left

    def wait(self, turn: Turn, patience: float) -> float | None:
        """Return when the write may be sent, with the time at which an outage began for it.

        After patience seconds of an outage, raise the error of the earlier write.
        """
        while True:
            outage = self._outage
            since = max(outage[0], turn.called) if outage else None
            if turn.ready.is_set():
                return since
            left = max(patience, _LEAST_OVERDUE) if since is None else since + patience - time.monotonic()
            if outage and left <= 0:
                raise outage[1]
            with on_cancel(turn.ready.set):
                turn.ready.wait(min(left, threading.TIMEOUT_MAX))

    def leave(self, turn: Turn, answered: bool) -> None:
        """End a write, which the server has applied or refused if answered. It is idempotent."""
        with self._lock:
            if turn.left:
                return
            turn.left = True
            self._turns.remove(turn)
            if answered and not turn.failing:
                self._latency += (min(time.monotonic() - turn.sent, 1.0) - self._latency) / 8
            if not self._turns or (answered and not any(other.failing for other in self._turns)):
                self._outage = None
            for other in self._turns:
                if not other.ready.is_set() and (not other.in_line or other is self._turns[0]):
                    other.sent = time.monotonic()
                    other.ready.set()
                if other.in_line:
                    break

    def release(self) -> None:
        """End all waits, because the writes will not be sent."""
        with self._lock:
            for turn in self._turns:
                turn.ready.set()


_QUERY = re.compile(
    r"(?:[\s(]|--.*\n|/\*(?:[^*]|\*(?!/))*\*/)*(?:select|with|from|values|table|show|describe|explain|pivot|unpivot)\b",
    re.IGNORECASE,
)
_CHANGE = re.compile(r"\b(?:insert|update|delete|merge)\b|;\s*\S", re.IGNORECASE)
_TAKE = re.compile(r'(?:\s|--.*\n|/\*(?:[^*]|\*(?!/))*\*/)*take\b(?:[^;"]|"[^"]*")*(?:;\s*)?', re.IGNORECASE)


def is_ordered(sql: str) -> bool:
    """Report whether sql keeps its order among the writes.

    TAKE does not, because it would block the writes whose jobs it waits for.
    """
    return not is_query(sql) and not _TAKE.fullmatch(sql)


def is_query(sql: str) -> bool:
    """Report whether sql is certainly a single query, which neither waits for nor delays writes."""
    return bool(_QUERY.match(sql)) and not _CHANGE.search(sql)
