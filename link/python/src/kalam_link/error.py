"""What goes wrong: refusals by the server, and what may pass."""

from __future__ import annotations

import http.client
import ssl
from dataclasses import dataclass
from typing import Any

from .values import decode


@dataclass(frozen=True)
class Conflict:
    """The row at which a write was refused."""

    key: dict[str, Any]
    """Its key columns."""
    row: int
    """Its place among the rows of the write, from 1; 0: not known."""
    current_version: int | None
    """Its version now; None if there is no such row."""


class KalamError(Exception):
    """A refusal by the server, user_changed, or aborted."""

    def __init__(self, error: dict[str, Any], status: int, results: list[Any] | None = None) -> None:
        self.code: str = error["code"]
        """Stable name: unknown_table, duplicate_key ..."""
        self.message: str = error.get("message", "")
        self.hint: str = error.get("hint", "")
        self.sqlstate: str = error.get("sqlstate", "")
        self.detail: str = error.get("detail", "")
        """More about an error in a routine; may be empty."""
        self.constraint: str = error.get("constraint", "")
        """The name of the violated constraint; may be empty."""
        self.schema: str = error.get("schema", "")
        """The schema of the violated constraint; may be empty."""
        self.table: str = error.get("table", "")
        """The table of the violated constraint; may be empty."""
        self.column: str = error.get("column", "")
        """The column whose value is NULL or invalid; may be empty."""
        self.status = status
        """HTTP status; 0 if the error ended a live query or came after earlier statements."""
        self.statement: int = error.get("statement", 0)
        """1-based statement of several; 0: none."""
        self.retry_after: float = error.get("retry_after", 1 if (self.code, status) == ("overloaded", 503) else 0)
        """Seconds that the server asks the client to wait before a retry; 0: not known."""
        self.rows_kept: int = error.get("rows_kept", 0)
        """Of a write that is stored in steps: number of rows stored before the error."""
        self.results = results or []
        """Results of the statements before the one that failed."""
        self.conflict: Conflict | None = None
        if at := error.get("conflict"):
            self.conflict = Conflict(at.get("key", {}), at.get("row", 0), at.get("current_version"))
        hint = f" ({self.hint})" if self.hint else ""
        super().__init__(f"{self.code}: {self.message}{hint}")

    def __reduce__(self) -> tuple[Any, ...]:
        return _restore, (self.__dict__,)


def _restore(fields: dict[str, Any]) -> KalamError:
    error = KalamError({**fields, "conflict": None}, fields["status"], fields["results"])
    error.__dict__.update(fields)
    return error


class WriterError(Exception):
    """A writer has stopped. Its __cause__ is the same as cause."""

    def __init__(self, stored: int, uncertain: int, cause: BaseException) -> None:
        super().__init__(stored, uncertain, cause)
        self.stored = stored
        """The writer's first rows that are stored."""
        self.uncertain = uncertain
        """The next rows, which were sent without a conclusive answer. No later row is stored."""
        self.cause = self.__cause__ = cause
        """A KalamError if the server has refused the next row."""

    def __str__(self) -> str:
        more = f", and possibly {self.uncertain} more" if self.uncertain else ""
        return f"the writer stopped (rows stored: {self.stored}{more}): {self.cause}"


class SilenceError(TimeoutError):
    """Ends an attempt during which the server was silent."""

    def __init__(self, *args: object, reachable: bool = False) -> None:
        super().__init__(*(args or ["the server was silent for too long"]))
        self.reachable = reachable
        """The server has answered another request meanwhile."""


class TokenError(Exception):
    """Carries an error of the token function, which may pass whatever its type."""

    def __init__(self, error: Exception) -> None:
        super().__init__(error)
        self.error = error


class LoopEndedError(RuntimeError):
    """An asynchronous callback cannot run any more."""

    def __init__(self, *args: object) -> None:
        message = "an async token function or on_retry cannot run, because its event loop has ended"
        super().__init__(*(args or [f"{message}: await close() of the writer or client before the loop ends"]))


_PASSING = {"shutting_down", "overloaded", "rate_limited", "timeout"}
_PASSING_STATUS = {408, 429, 499, 502, 503, 504, 520, 521, 522, 523, 524}
"""499: the request was cut on its way. Cloudflare answers 520 to 524 in place of 502 and 504."""


def may_pass(error: Exception) -> bool:
    """Report whether a request that failed may succeed later."""
    if isinstance(error, KalamError):
        return error.code in _PASSING or error.status in _PASSING_STATUS
    if isinstance(error, TokenError):
        return not isinstance(error.error, (KalamError, LoopEndedError)) or may_pass(error.error)
    if isinstance(error, ssl.SSLCertVerificationError):
        return False
    return isinstance(error, (OSError, http.client.HTTPException))


def is_proxy_failure(error: Exception) -> bool:
    """Report whether a proxy has answered with a server error of its own."""
    return isinstance(error, KalamError) and error.code == "http_status" and error.status >= 500


def refusal(body: bytes, status: int, retry_after: str | None) -> tuple[dict[str, Any], list[Any]]:
    """Return the error of a reply, and the results before it. A proxy may have sent the reply."""
    try:
        reply = decode(body)
        if isinstance(reply["error"]["code"], str):
            return reply["error"], reply.get("results", [])
    except (ValueError, KeyError, TypeError):
        pass
    seconds = int(retry_after) if retry_after and retry_after.isdecimal() else 0
    hint = "the answer may be from a proxy, and a write may have been applied"
    if status == 400 and b"HTTP request to an HTTPS server" in body:
        hint = "the server requires TLS: use an https:// address"
    return {"code": "http_status", "message": f"the answer was {status}", "hint": hint, "retry_after": seconds}, []
