"""Copies of the arguments of submitted calls, and the check of unordered parameters."""

from __future__ import annotations

import copy
import dataclasses
import re
from collections.abc import Iterable, Mapping
from typing import Any

_NOT_COLLECTED = (str, bytes, bytearray, memoryview, Mapping, tuple, set, frozenset)


def copied(value: Any) -> Any:
    """Return a value that is sent as the given one is now, whatever happens to that later."""
    if value is None or isinstance(value, (str, int, float)):
        return value
    if isinstance(value, Mapping):
        return {name: copied(member) for name, member in value.items()}
    if isinstance(value, list):
        return [copied(member) for member in value]
    if isinstance(value, tuple):
        return getattr(value, "_make", tuple)(map(copied, value))  # a named tuple keeps its type
    if isinstance(value, (bytearray, memoryview)):
        return bytes(value)
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        result = copy.copy(value)
        for field in dataclasses.fields(value):
            object.__setattr__(result, field.name, copied(getattr(value, field.name)))
        return result
    if isinstance(value, (set, frozenset)) or callable(getattr(value, "item", None)):
        return copy.deepcopy(value)
    return value


def collected(value: Any) -> Any:
    """Return a copy of rows or parameters, which may come from any iterable."""
    if isinstance(value, Iterable) and not isinstance(value, _NOT_COLLECTED):
        members = [copied(member) for member in value]
        if not is_one_row(value, members):
            return members
    return copied(value)


def is_one_row(value: Any, members: list[Any]) -> bool:
    """Report whether an iterable is a dataclass that yields its values, rather than rows."""
    return dataclasses.is_dataclass(value) and not all(
        isinstance(member, Mapping) or dataclasses.is_dataclass(member) for member in members
    )


_QUOTED = re.compile(r"""'[^']*'|--[^\n]*|/\*.*?\*/""", re.DOTALL)
_PARAMETER = re.compile(r"\$\d+|\?")
_CAST = r"(?P<cast>(?:::\w+)?)"
_ITEM = r"(?:\$\d+|\?)"
_LIST = rf"(?:\s*\d+\s*,)*\s*{_ITEM}{_CAST}(?:\s*,\s*(?:{_ITEM}(?P=cast)|\d+))*\s*"
_UNORDERED = [
    re.compile(pattern, re.IGNORECASE)
    for pattern in (
        rf"\bIN\s*\({_LIST}\)",
        rf"\b(?:ANY|ALL)\s*\(\s*(?:ARRAY\s*)?\[{_LIST}\]\s*\)",
        # x = $1 OR x = $2, where no operator beside it binds more tightly than OR
        rf"(?:\(|\b(?:SELECT|WHERE|OR)\s)\s*(?P<left>[\w.]+)\s*=\s*{_ITEM}{_CAST}"
        rf"(?:\s+OR\s+(?P=left)\s*=\s*{_ITEM}(?P=cast))+"
        r"(?=\s*(?:$|[);])|\s+(?:OR|AS|FROM|GROUP|ORDER|LIMIT|RETURNING)\b)",
    )
]


def ignores_order(sql: str, count: int) -> bool:
    """Report whether a statement certainly means the same for any order of its parameters."""

    def without(match: re.Match[str]) -> str:
        names = _PARAMETER.findall(match[0])
        complete = names.count("?") == count or len(set(names)) == count
        return " _ " if complete else match[0]

    if count < 2:
        return True
    rest = sql = _QUOTED.sub(lambda match: "0" if match[0].startswith("'") else " ", sql)
    for pattern in _UNORDERED:
        rest = pattern.sub(without, rest)
    return rest != sql and not _PARAMETER.search(rest)
