"""Writes that share a request."""

from __future__ import annotations

import re
from typing import Any

from .values import encode

WRITES = "/v1/writes"

MAX_WRITES, MAX_BYTES = 256, 256 << 10
"""Limits of a request. The server takes 256 writes and 1 MiB."""

_CHANGE = re.compile(r"\s*(?:insert|update|delete)\b", re.IGNORECASE)
_UNSHARED = re.compile(r"\breturning\b|;\s*\S", re.IGNORECASE)


def statement_target(sql: str) -> dict[str, Any] | None:
    """Return the target of a statement that may share a request, or None.

    Only a single INSERT, UPDATE or DELETE without RETURNING may: its answer is small, and it can be
    repeated after the writes that follow it.
    """
    return {"type": "sql"} if _CHANGE.match(sql) and not _UNSHARED.search(sql) else None


def shared_text(target: dict[str, Any], key: str, body: bytes) -> bytes:
    """Return a write as JSON. The body stays the same text, as its idempotency key requires."""
    return b'%s,"body":%s}' % (encode({**target, "idempotency_key": key})[:-1], body)
