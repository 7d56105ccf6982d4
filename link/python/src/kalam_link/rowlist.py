"""The rows of one live query, maintained from its events."""

from __future__ import annotations

import itertools
import json
import re
import time
from collections.abc import Callable
from typing import Any, NamedTuple

from .connections import Frame
from .result import Column
from .values import Row, typed

_COMMENT = r"--[^\n]*(?:\n|\Z)|/\*(?:[^*]|\*(?!/))*\*/"
_TERMINATOR = re.compile(rf"""(\b[eE]'(?:[^'\\]|\\.|'')*'|'[^']*'|"[^"]*"|{_COMMENT})|;(?:[\s;]|{_COMMENT})*\Z""")
"""Matches a final semicolon with the comments after it. Group 1 matches text that is kept."""


class _Change(NamedTuple):
    """Removes a row, adds one, or both. A row is identified by its index, or else by its JSON."""

    old: int | str | None
    new: int | str | None
    row: Row


class Changes:
    """The events of one query on one connection that have not been applied yet."""

    def __init__(self) -> None:
        self.id = ""
        self.columns: list[Column] = []
        self.reset = False
        self.pending: list[_Change] = []
        self._convert: Callable[[Row], Row] = dict

    def add(self, frame: Frame) -> None:
        event, data = frame.event, frame.data
        if event == "subscribed":
            self.id, self._convert = data.get("id", ""), typed(data["columns"])
            self.columns = [Column(c["name"], c["type"]) for c in data["columns"]]
        elif event == "reset":
            self.reset, self.pending = True, []
        elif event in ("row", "insert"):
            self.pending.append(_Change(None, _identity(data, "row"), self._convert(data["row"])))
        elif event == "update":
            old = data.get("old_index", _identity(data, "old"))
            self.pending.append(_Change(old, _identity(data, "new"), self._convert(data["new"])))
        elif event == "delete":
            self.pending.append(_Change(_identity(data, "row"), None, {}))


def _identity(data: dict[str, Any], member: str) -> int | str:
    return int(data["index"]) if "index" in data else json.dumps(data[member])


class RowList:
    """With a limit, it holds one more row, which shows whether there are further ones."""

    def __init__(self, request: dict[str, Any], limit: int | None) -> None:
        self.request, self.limit = dict(request), limit
        if limit:
            self.request["sql"] = _TERMINATOR.sub(r"\1", request["sql"]) + f"\nLIMIT {limit + 1}"
        self.position = ""  # where the query resumes; empty before its initial rows are complete
        self.rows: list[Row] = []  # is replaced, never modified
        self.warnings: tuple[str, ...] = ()  # the last ones that the server has sent
        self.error: Exception | None = None  # has ended the query permanently
        self.missing_until = 0.0  # while a table is missing, the time until which it is awaited
        self._numbers = itertools.count()
        self._clear()

    def await_table(self, seconds: float) -> None:
        """Discard the rows, because a table does not exist. The first call sets the deadline."""
        self.missing_until = self.missing_until or time.monotonic() + seconds
        self.position, self.rows = "", []
        self._clear()

    def _clear(self) -> None:
        self._ordered: list[Row] = []  # of a query with ORDER BY
        self._slots: dict[int, tuple[str, Row]] = {}  # of any other query, in order of arrival
        self._by_text: dict[str, list[int]] = {}  # by value, because the key may not be selected

    def advance(self, changes: Changes, position: str) -> None:
        """Apply and remove the changes that lead to a position."""
        self.position = position
        if changes.reset:
            self._clear()
        elif not changes.pending:
            return
        for old, new, row in changes.pending:
            if isinstance(old, int):
                del self._ordered[old]
            slot = self._take(old) if isinstance(old, str) else None
            if isinstance(new, int):
                self._ordered.insert(new, row)
            elif new is not None:
                slot = next(self._numbers) if slot is None else slot
                self._slots[slot] = new, row
                self._by_text.setdefault(new, []).append(slot)
            elif slot is not None:
                del self._slots[slot]
        changes.reset, changes.pending = False, []
        if keep := self.request.get("last_rows"):
            for slot in list(self._slots)[:-keep]:
                self._take(self._slots.pop(slot)[0], slot)
        self.rows = self._ordered + [row for _, row in self._slots.values()]

    def _take(self, text: str, slot: int | None = None) -> int | None:
        """Remove a slot of a row from the index and return it. With last_rows there may be none."""
        if equal := self._by_text.get(text):
            slot = equal.pop(0 if slot is None else equal.index(slot))
            if not equal:
                del self._by_text[text]
        return slot
