"""The streams of an event table."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from .values import Row, encode, plain

if TYPE_CHECKING:
    from .client import Client

_EXACT = ("DECIMAL", "TEXT")  # a number for these types must not pass through DOUBLE


def _quote(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def quote_table(name: str) -> str:
    """Return the name of a table as SQL. The first dot ends the schema."""
    return _quote(name).replace(".", '"."', 1)


def _is_number(value: object) -> bool:
    return isinstance(value, (int, float)) and not isinstance(value, bool)


def _stream_value(stream: object, key: str) -> object:
    """Return a number or boolean as text, which the server converts to the type of the column."""
    if isinstance(stream, (bytes, bytearray, memoryview)) and key == "$1":
        raise TypeError("the stream is bytes, but its column is not a BLOB")
    value = plain(stream)
    return encode(value).decode() if isinstance(value, (int, float)) else value


def _bind(params: list[object], value: object, sql_type: str) -> str:
    """Add a value to params, and return the expression that stores it without loss."""
    by_element = sql_type.startswith(("JSON", "BLOB", "BIGINT", "DECIMAL")) and sql_type.endswith("[]")
    if isinstance(value, list) and value and (by_element or (sql_type == "TEXT[]" and any(map(_is_number, value)))):
        element = sql_type[:-2]
        return "ARRAY[" + ", ".join(f"{_bind(params, item, element)}::{element}" for item in value) + "]"
    as_text = value is not None if sql_type == "JSON" else sql_type.startswith(_EXACT) and _is_number(value)
    params.append(encode(value).decode() if as_text else value)
    return f"from_base64(${len(params)})" if sql_type == "BLOB" else f"${len(params)}"


class EventTable:
    """Appends to and reads the streams of an event table. Safe for several threads."""

    def __init__(self, client: Client, name: str, stream_column: str, version_column: str) -> None:
        self._client, self._table = client, quote_table(name)
        self._stream, self._version = stream_column, version_column
        self._types: dict[str, str] = {}  # by lowercase column name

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
        keys = (self._stream.lower(), self._version.lower())
        fields = sorted({field for row in rows for field in row if field.lower() not in keys})
        key = self._describe(fields)
        if expected_version is not None:
            fields.append(self._version)
            for version, row in enumerate(rows, expected_version + 1):
                row[self._version] = version
        params = [_stream_value(stream, key)]

        def bind(row: Row, field: str) -> str:
            return _bind(params, row[field], self._types.get(field.lower(), "")) if field in row else "DEFAULT"

        columns = ", ".join(map(_quote, [self._stream, *fields]))
        values = "), (".join(", ".join([key, *(bind(row, field) for field in fields)]) for row in rows)
        sql = f"INSERT INTO {self._table} ({columns}) VALUES ({values}) RETURNING {_quote(self._version)} AS v"
        return int(self._client.query(sql, params, idempotency_key=idempotency_key)[-1]["v"])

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
        version, key = _quote(self._version), self._describe([], at_least)
        sql = f"SELECT * FROM {self._table} WHERE {_quote(self._stream)} = {key}"
        if from_version is not None:
            sql += f" AND {version} {'<=' if backward else '>='} $2"
        sql += f" ORDER BY {version} {'DESC' if backward else 'ASC'}"
        if limit is not None:
            sql += " LIMIT $3"
        return self._client.query(sql, [_stream_value(stream, key), from_version, limit], at_least=at_least).rows

    def _describe(self, fields: list[str], at_least: str | None = None) -> str:
        """Fetch missing types, and return the expression for a stream that is given as $1."""
        if any(field.lower() not in self._types for field in [self._stream, *fields]):
            described = self._client.query(f"SELECT * FROM {self._table} LIMIT 0", at_least=at_least)
            self._types = {c.name.lower(): c.type for c in described.columns}
        return "from_base64($1)" if self._types.get(self._stream.lower()) == "BLOB" else "$1"
