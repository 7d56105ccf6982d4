"""The state of one live result."""

from __future__ import annotations

import logging
import math
import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from typing import Any, Literal

from .arguments import copied
from .liveset import LiveSet
from .pendingwrites import State, Write
from .result import Column
from .rowlist import RowList
from .scope import Signal
from .values import Row, encode

_MAX_PAGED_ROWS = 9999
"""The server's largest LIMIT, without the row that shows whether there are more."""

Overlay = Callable[[list[Row]], Iterable[Row]]


@dataclass(frozen=True)
class Snapshot:
    """A live result at one moment. Snapshots share their rows, so do not modify them."""

    rows: list[Row] = field(default_factory=list)
    columns: list[Column] = field(default_factory=list)
    status: Literal["loading", "live", "reconnecting", "error"] = "loading"
    error: Exception | None = None
    """Why the query has ended, or why the client is retrying."""
    has_more: bool = False
    """With page_size: load_more would add rows."""
    warnings: tuple[str, ...] = ()
    """The server's current warnings, such as that a table has stopped following its source."""


class LiveResult:
    """Builds snapshots from a list and its optimistic writes. Callers hold the lock of the set."""

    def __init__(self, live_set: LiveSet, request: dict[str, Any], page_size: int | None, reverse: bool) -> None:
        if page_size is not None and not (isinstance(page_size, int) and 0 < page_size <= _MAX_PAGED_ROWS):
            raise ValueError(f"page_size must be an integer from 1 to {_MAX_PAGED_ROWS}")
        # A malformed query would fail the whole request, with all other queries.
        last_rows = request.get("last_rows", 1)
        if not isinstance(request["sql"], str) or type(last_rows) is not int or abs(last_rows) >= 2**63:
            raise TypeError("sql must be a str, and last_rows a 64-bit integer")
        if last_rows < 1:
            raise ValueError("last_rows must be positive")
        encode(request)
        if page_size and re.search(r"(?i)\blimit\s+\$?\d+[\s;]*$", request["sql"]):
            raise ValueError("a query with page_size must not have a LIMIT")
        self.set, self._request, self._page_size, self._reverse = live_set, request, page_size, reverse
        self.changed = Signal()
        self.snapshot = Snapshot()
        self._rendered: tuple[Snapshot | None, list[Write]] = None, []  # the inputs of snapshot
        self.reset()

    def reset(self) -> None:
        self._list = RowList(self._request, self._page_size)
        self.longer: RowList | None = None  # replaces _list when it is loaded
        self.overlays: dict[Write, Overlay] = {}
        self._confirmed = Snapshot()
        self.recovering = False  # the last error is the drop of a table while the result was live
        self._source: list[Row] | None = None  # the rows from which _confirmed was made

    def lists(self) -> list[RowList]:
        return [rows for rows in (self._list, self.longer) if rows and not rows.error]

    def extend(self) -> RowList | None:
        """Start to load another page, and return the list that will include it."""
        if self._confirmed.has_more and self._list.limit and self._page_size and not self.longer:
            if self._list.limit == _MAX_PAGED_ROWS:
                raise ValueError(f"a live result has at most {_MAX_PAGED_ROWS} rows: read further ones with query")
            self.longer = RowList(self._request, min(self._list.limit + self._page_size, _MAX_PAGED_ROWS))
            self.set.restart()
        return self.longer

    def accept(self, state: State) -> None:
        if self.longer and self.longer in state.results:
            self._list, self.longer = self.longer, None
            self.set.restart()
        if self._list not in state.results:
            return
        rows, columns = state.results[self._list]
        if rows is not self._source or (self._confirmed.status, self._confirmed.columns) != ("live", columns):
            self._source, page = rows, rows[: self._list.limit]
            self._confirmed = Snapshot(
                page[::-1] if self._reverse else page, columns, "live", None, len(rows) > len(page)
            )

    def fail(self, lists: list[RowList], error: Exception) -> None:
        # A page that fails by itself is not retried: it may exceed the limit of live queries.
        if self.longer and (lists == [self.longer] or self._list.error or self._list.missing_until):
            self.longer.error, self.longer = error, None
            self.changed.send()
        if self._list not in lists:
            return
        if self._list.error or self._list.missing_until:
            dropped = self._list.missing_until == math.inf and self._source is not None
            self.overlays, self.recovering = {}, dropped and not self._list.error
            if self._list.error or self._confirmed.status != "error" or str(self._confirmed.error) != str(error):
                self._confirmed = Snapshot(status="error", error=error)
        else:
            self._confirmed = replace(
                self._confirmed, status="loading" if self._source is None else "reconnecting", error=error
            )

    def render(self) -> None:
        """Replace the snapshot if anything has changed."""
        if self._confirmed.status == "live" and self._confirmed.warnings != self._list.warnings:
            self._confirmed = replace(self._confirmed, warnings=self._list.warnings)
        pending = () if self._list.error else self.set.writes.pending
        self.overlays = {write: update for write, update in self.overlays.items() if write in pending}
        if self._rendered[0] is self._confirmed and self._rendered[1] == list(self.overlays):
            return
        self._rendered, rows = (self._confirmed, list(self.overlays)), self._confirmed.rows
        for update in self.overlays.values():
            try:
                rows = list(update(copied(rows)))
            except Exception:
                logging.getLogger("kalam_link").exception("error in an optimistic update")
        self.snapshot = replace(self._confirmed, rows=rows)
        self.changed.send()
