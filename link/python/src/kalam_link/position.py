"""Positions in the log."""

from __future__ import annotations

import re
import threading

from .error import KalamError

_GROUP = re.compile(r"(\d+):(\d+)")


class Frontier:
    """The latest position that a client has seen, for each Raft group. Safe for several threads."""

    def __init__(self) -> None:
        self._groups: dict[int, int] = {}
        self._lock = threading.Lock()

    def add(self, position: str) -> None:
        """Add a position, "group:index" for each group.

        A place within an entry, after a point, is ignored: the whole entry is at least as far.
        """
        with self._lock:
            for group, index in _GROUP.findall(position):
                self._groups[int(group)] = max(int(index), self._groups.get(int(group), 0))

    def forget_if_lost(self, error: Exception) -> None:
        """Forget the position if the server does not have it: every later read would fail too."""
        if isinstance(error, KalamError) and error.code == "invalid_position" and f"position {self} " in error.message:
            with self._lock:
                self._groups.clear()

    def __str__(self) -> str:
        with self._lock:
            return ",".join(f"{group}:{index}" for group, index in sorted(self._groups.items()))


def covers(position: str, other: str) -> bool:
    """Report whether a position includes another."""
    groups = dict(_GROUP.findall(position))
    return all(int(index) <= int(groups.get(group, 0)) for group, index in _GROUP.findall(other))
