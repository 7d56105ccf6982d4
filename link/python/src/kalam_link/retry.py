"""When to try again."""

from __future__ import annotations

import logging
import random
import threading
import time
from collections.abc import Callable

from .error import KalamError

_log = logging.getLogger("kalam_link")

_TELL_AFTER = 2.0
"""Seconds of failures after which there is a warning."""

_FIRST, _LONGEST = 0.1, 10.0
"""The range in seconds within which the random part of a pause grows."""


def asked_pause(error: Exception | None) -> float:
    """Return the seconds that the server has asked the client to wait."""
    return error.retry_after if isinstance(error, KalamError) else 0.0


def has_lasted(since: float) -> bool:
    """Report whether a connection has worked for so long that the pauses start over.

    A server under load may accept a connection and end it soon afterward.
    """
    return time.monotonic() - since >= _LONGEST


def pause(n: int, error: Exception | None) -> float:
    """Return the seconds to wait after the n-th failure in a row, from 0.

    They are random, so that the clients of a server that restarts do not all come back at the same
    moment, and not fewer than the server asks for. The random part grows from that time, or the
    clients that were refused together would return together.
    """
    asked = asked_pause(error)
    return asked + random.random() * min(_LONGEST, max(_FIRST, asked) * 2.0 ** min(n, 10))


class Outage:
    """Notices that the server does not answer."""

    def __init__(self, address: str, on_retry: Callable[[Exception], None] | None) -> None:
        self.reached = False  # there was at least one reply
        self._address = address
        self._on_retry = on_retry
        self._lock = threading.Lock()
        self._since: float | None = None  # start of the first failed attempt
        self._told = False

    def end(self) -> None:
        """Note that the server has answered."""
        with self._lock:
            self.reached, self._since, self._told = True, None, False

    def note(self, error: Exception, began: float) -> None:
        """Note a failed attempt that began then and will be repeated."""
        if self._on_retry:
            self._on_retry(error)
            return
        with self._lock:
            if self._since is None:
                self._since = began
            if self._told or time.monotonic() - self._since < _TELL_AFTER:
                return
            self._told = True
        _log.warning("%s does not answer, trying again: %s", self._address, error)
