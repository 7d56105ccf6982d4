"""The streams of an event table."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from .values import Row, encode, plain
from .writer import BUFFER_SIZE, LINGER, Writer

if TYPE_CHECKING:
    from .client import Client

_BYTES = (bytes, bytearray, memoryview)


def _quote(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def quote_table(name: str) -> str:
    """Return the name of a table as SQL. The first dot ends the schema."""
    return _quote(name).replace(".", '"."', 1)


def _stream_value(stream: object) -> object:
    """Return a number or boolean as text, which the server converts to the type of the column."""
    value = plain(stream)
    return encode(value).decode() if isinstance(value, (int, float)) else value


class EventTable:
    """Appends to and reads the streams of an event table. Safe for several threads."""

    def __init__(self, client: Client, name: str, stream_column: str, version_column: str) -> None:
        self._client, self._name, self._table = client, name, quote_table(name)
        self._stream, self._version = stream_column, version_column
        self._stream_type = ""

    def append(
        self, stream: object, events: object, *, expected_version: int | None = None, idempotency_key: str | None = None
    ) -> int:
        """Append one row or several atomically, and return the new version of the stream.

        Their stream and version fields are ignored. expected_version is the current version, 0 for
        a new stream, or None to append at the end. If it is wrong, the KalamError has the code
        version_conflict, and its conflict has the current version.
        """
        given = plain(list(events) if isinstance(events, Iterator) else events)
        rows = given if isinstance(given, list) else [given]
        if not rows or not all(isinstance(row, dict) for row in rows):
            raise TypeError("events are one or more mappings or dataclasses")
        if isinstance(stream, _BYTES):
            self._stream_param(stream)
        complete = self._completion(stream, expected_version)
        rows = [complete(row, n) for n, row in enumerate(rows)]
        written = self._client.table(self._name).insert(rows, idempotency_key=idempotency_key, atomic=True)
        for field, first in (written.generated or [{}])[0].items():
            if field.lower() == self._version.lower():
                return int(first) + len(rows) - 1
        raise ValueError(f"the rows are stored, but {self._name} has returned no event version {self._version!r}")

    def writer(
        self, stream: object, *, expected_version: int | None = None, linger: float = LINGER,
        buffer_size: int = BUFFER_SIZE,
    ) -> Writer:  # fmt: skip
        """Return a writer of events, like Table.writer. Their stream and version are ignored.

        With expected_version, it stops with version_conflict if anyone else appends to the stream.
        """
        writer = self._client.table(self._name).writer(linger=linger, buffer_size=buffer_size)
        writer._complete = self._completion(stream, expected_version)
        return writer

    def _completion(self, stream: object, expected_version: int | None) -> Callable[[Row, int], Row]:
        """Return a function that makes a row of the n-th new event, from 0."""
        keys, value = (self._stream.lower(), self._version.lower()), _stream_value(stream)

        def complete(event: Row, n: int) -> Row:
            row = {field: member for field, member in event.items() if field.lower() not in keys}
            row[self._stream] = value
            if expected_version is not None:
                row[self._version] = expected_version + n + 1
            return row

        return complete

    def read(
        self,
        stream: object,
        *,
        from_version: int | None = None,
        backward: bool = False,
        limit: int | None = None,
        at_least: str | None = None,
    ) -> list[Row]:
        """Return the events of a stream, starting with from_version or else at one of its ends."""
        version, key = _quote(self._version), self._stream_param(stream, at_least)
        sql = f"SELECT * FROM {self._table} WHERE {_quote(self._stream)} = {key}"
        if from_version is not None:
            sql += f" AND {version} {'<=' if backward else '>='} $2"
        sql += f" ORDER BY {version} {'DESC' if backward else 'ASC'}"
        if limit is not None:
            sql += " LIMIT $3"
        return self._client.query(sql, [_stream_value(stream), from_version, limit], at_least=at_least).rows

    def _stream_param(self, stream: object, at_least: str | None = None) -> str:
        """Return the expression for a stream that is given as $1."""
        if not self._stream_type:
            sql = f"SELECT {_quote(self._stream)} FROM {self._table} LIMIT 0"
            self._stream_type = self._client.query(sql, at_least=at_least).columns[0].type
        if self._stream_type == "BLOB":
            return "from_base64($1)"
        if isinstance(stream, _BYTES):
            raise TypeError("the stream is bytes, but its column is not a BLOB")
        return "$1"
