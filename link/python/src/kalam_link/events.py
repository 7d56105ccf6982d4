"""The events of live queries."""

from __future__ import annotations

import datetime
from dataclasses import dataclass, field
from typing import Any, Union

Row = dict[str, Any]
"""A row by column name."""


@dataclass(frozen=True, kw_only=True)
class Origin:
    """Where and when a row was changed. The rows of joins, aggregates and ORDER BY have no origin.

    It is ignored when events are compared.
    """

    partition: int | None = field(default=None, compare=False)
    offset: int | None = field(default=None, compare=False)
    """In the partition; also the version of the row."""
    timestamp: datetime.datetime | None = field(default=None, compare=False)


@dataclass(frozen=True)
class Initial(Origin):
    """A row that matches now."""

    row: Row
    index: int | None = None
    """Of a query with ORDER BY: where the row stands, from 0."""


@dataclass(frozen=True)
class Ready:
    """All initial rows have come. Changes follow."""

    position: str


@dataclass(frozen=True)
class Insert(Origin):
    """A row began to match. With the transition "enter" it was there before."""

    row: Row
    position: str
    transition: str = ""
    index: int | None = None


@dataclass(frozen=True)
class Update(Origin):
    """A row that matched before and after."""

    old: Row
    new: Row
    position: str
    index: int | None = None
    old_index: int | None = None


@dataclass(frozen=True)
class Delete(Origin):
    """A row ceased to match. With the transition "leave" it is still there."""

    row: Row
    position: str
    transition: str = ""
    index: int | None = None


@dataclass(frozen=True)
class Progress:
    """The log has come to this position. It closes the changes of a result that came before."""

    position: str


@dataclass(frozen=True)
class Reset:
    """All rows received so far are void. The initial rows follow again."""

    reason: str


Event = Union[Initial, Ready, Insert, Update, Delete, Progress, Reset]
