"""Values of SQL in JSON and in Python."""

from __future__ import annotations

import base64
import dataclasses
import datetime
import decimal
import json
import math
import re
import uuid
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from .arguments import ignores_order

Row = dict[str, Any]


def encode(value: object) -> bytes:
    """Return a request's body."""
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"), allow_nan=False).encode()


_NEGATIVE_ZERO = re.compile(rb"-0[\s,\]}]")


def decode(body: bytes) -> Any:
    """Parse a response. The server writes -0.0 as -0, which json reads as the integer 0."""
    if _NEGATIVE_ZERO.search(body):  # parse_int is slow
        return json.loads(body, parse_int=lambda text: -0.0 if text == "-0" else int(text))
    return json.loads(body)


def plain(value: Any) -> Any:
    """Return a value of a row as the server reads it in JSON."""
    if value is None or isinstance(value, (str, bool, int)):
        return value
    if isinstance(value, float):
        return value if math.isfinite(value) else _name(value)
    if isinstance(value, Mapping):
        return _object(value)
    if isinstance(value, (list, tuple, set, frozenset)):
        return [plain(v) for v in value]
    if isinstance(value, (datetime.date, datetime.time)):  # a datetime is a date too
        return value.isoformat()
    if isinstance(value, datetime.timedelta):  # the text of an INTERVAL
        sign, span = ("-", -value) if value < datetime.timedelta() else ("", value)
        return f"{sign}{span.days} days {sign}{span.seconds} seconds {sign}{span.microseconds} microseconds"
    if isinstance(value, (decimal.Decimal, uuid.UUID)):
        return str(value)
    if isinstance(value, (bytes, bytearray, memoryview)):
        return base64.b64encode(value).decode()
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        if not (fields := dataclasses.fields(value)) and _has_attributes(value):
            raise TypeError(f"a {type(value).__name__} cannot be sent: it has no annotated fields")
        return {field.name: plain(getattr(value, field.name)) for field in fields}
    if callable(getattr(value, "item", None)):
        return plain(_scalar(value))
    raise TypeError(f"a {type(value).__name__} cannot be sent: {value!r}")


def _object(mapping: Mapping[Any, Any]) -> Row:
    """Return a mapping with keys as json.dumps writes them, or else as str does."""
    members: Row = {}
    for key, value in mapping.items():
        if isinstance(key, str):
            name = str.__str__(key)  # of an enum the value, not the name
        else:
            name = json.dumps(key) if key is None or isinstance(key, (int, float)) else str(key)
        if name in members:
            raise TypeError(f"a mapping cannot be sent: two of its keys are {name!r} in JSON")
        members[name] = plain(value)
    return members


def _has_attributes(value: object) -> bool:
    return any(not name.startswith("_") and not callable(getattr(value, name, None)) for name in dir(value))


def _scalar(value: Any) -> Any:
    """Return Python's value for a scalar of numpy."""
    if getattr(value, "ndim", 0):
        raise TypeError(f"a {type(value).__name__} cannot be sent: use tolist(), or item() for its only element")
    item = value.tolist() if hasattr(value, "mask") else value.item()  # a masked value is None
    kind = getattr(getattr(value, "dtype", None), "kind", "")
    if kind == "M" and isinstance(item, int):  # a time that datetime cannot hold, as in nanoseconds
        return str(value)
    if type(item) is type(value) or (kind == "m" and isinstance(item, int)):
        raise TypeError(f"a {type(value).__name__} cannot be sent: Python has no exact type for {value!r}")
    return item


def _name(value: float) -> str:
    return "NaN" if math.isnan(value) else "Infinity" if value > 0 else "-Infinity"


def key_text(value: Any) -> str:
    """Return the value of a key column as the server reads it in a path."""
    value = plain(value)
    if value is None:
        raise TypeError("a key cannot be None")
    return value if isinstance(value, str) else json.dumps(value)


def parameters(sql: str, values: Iterable[Any]) -> list[Any]:
    """Return the values of $1, $2, ... In a statement a text for a BLOB is the bytes themselves."""
    if isinstance(values, (str, bytes, Mapping)):
        raise TypeError("parameters are a list: the values of $1, $2, ...")
    if isinstance(values, (set, frozenset)) and not ignores_order(sql, len(values)):
        raise TypeError("parameters are a list: a set has no order")
    listed = list(values)
    for n, value in enumerate(listed, 1):
        if isinstance(value, (bytes, bytearray, memoryview)):
            raise TypeError(f"${n} is bytes: write from_base64(${n}), and give it base64 as text")
    return [plain(v) for v in listed]


def call_arguments(values: Iterable[Any]) -> dict[str, Any]:
    """Return the fields of a request that hold the arguments of a function."""

    def argument(value: Any) -> Any:
        return f"\\x{value.hex()}" if isinstance(value, (bytes, bytearray, memoryview)) else plain(value)

    if isinstance(values, Mapping):
        return {"args": {name: argument(value) for name, value in values.items()}}
    if isinstance(values, (str, bytes, set, frozenset)):
        raise TypeError("arguments are a list, or a dict by name")
    return {"params": [argument(value) for value in values]}


_TIME = re.compile(r"(\d{2}:\d{2}(?::\d{2})?)(?:\.(\d{1,6})\d*)?")


def _iso(text: str) -> str:
    """Return a time as Python 3.10 reads it: with six digits behind the point, and without Z."""
    text = _TIME.sub(lambda m: f"{m[1]}.{m[2]:0<6}" if m[2] else m[1], text, count=1)
    return text[:-1] + "+00:00" if text.endswith("Z") else text


def _or_text(read: Callable[[str], Any]) -> Callable[[Any], Any]:
    """Keep the text of a value that Python has no object for, such as a date before the year 1."""

    def convert(text: Any) -> Any:
        try:
            return read(text)
        except ValueError:
            return text

    return convert


instant = _or_text(lambda text: datetime.datetime.fromisoformat(_iso(text)))
"""Reads a TIMESTAMP or TIMESTAMPTZ."""

_READERS: dict[str, Callable[[Any], Any]] = {
    "REAL": float,
    "DOUBLE": float,
    "DECIMAL": decimal.Decimal,
    "NUMERIC": decimal.Decimal,
    "BLOB": base64.b64decode,
    "UUID": uuid.UUID,
    "DATE": _or_text(datetime.date.fromisoformat),
    "TIME": _or_text(lambda text: datetime.time.fromisoformat(_iso(text))),
    "TIMESTAMP": instant,
    "TIMESTAMPTZ": instant,
}


def reader(sql_type: str) -> Callable[[Any], Any] | None:
    """Return what turns the JSON of a column into Python's value; None: it is that already."""
    convert = _READERS.get(re.split(r"[(\[]", sql_type, maxsplit=1)[0])
    if convert is None:
        return None

    def each(value: Any) -> Any:
        if value is None:
            return None
        return [each(v) for v in value] if isinstance(value, list) else convert(value)

    return each


def typed(columns: list[dict[str, str]]) -> Callable[[Row], Row]:
    """Return what turns the JSON of a row into Python's values."""
    readers = [(c["name"], read) for c in columns if (read := reader(c["type"]))]

    def convert(row: Row) -> Row:
        for name, read in readers:
            row[name] = read(row[name])
        return row

    return convert
