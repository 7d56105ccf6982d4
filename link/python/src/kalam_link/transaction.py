"""Transactions over several requests."""

from __future__ import annotations

import contextlib
import secrets
import threading
from collections.abc import Iterable
from email.message import Message
from typing import TYPE_CHECKING, Any, Literal, get_args

from .error import KalamError, may_pass
from .result import Result, single
from .transport import SQL, Request
from .values import decode, encode

if TYPE_CHECKING:
    from .client import Client

Isolation = Literal["read committed", "repeatable read", "serializable"]

_ENDED = "the transaction has ended"


def _no_transaction(message: str) -> KalamError:
    return KalamError({"code": "no_transaction", "sqlstate": "25P01", "message": message}, 0)


class SqlSession:
    """The server's session of one transaction. It sends one statement at a time."""

    def __init__(self, client: Client) -> None:
        self._client, self._transport, self._user = client, client._transport, client._transport.session
        self._id, self._state, self._ended = "new", "", ""
        self.lock = threading.RLock()

    def exec(self, sql: str, params: Iterable[Any] = ()) -> list[Result]:
        with self.lock:
            self._check()
            body = encode({**self._client._statement(sql, params, None), "session": self._id})
            request = Request(self._user, SQL, body, secrets.token_hex(16), observe=self._observe)
            self._state = ""
            try:
                return self._client._results(lambda: decode(self._transport.send(request).body))
            except BaseException as error:
                if self._state != "failed" and not (isinstance(error, KalamError) and error.statement):
                    self._ended = f"{_ENDED}, because a request failed: {error!r}"  # it may still run
                raise
            finally:
                if self._state == "idle":
                    self._ended = _ENDED

    def _check(self) -> None:
        self._user.check()
        if self._ended:
            raise _no_transaction(self._ended)

    def _observe(self, request: Request, headers: Message) -> None:
        self._id, self._state = headers.get("Kalam-Session", self._id), headers.get("Kalam-Transaction", "")
        request.once = self._state == "failed"

    def commit(self) -> None:
        self._check()
        try:
            self.exec("COMMIT")
        except Exception as error:
            code = error.code if isinstance(error, KalamError) and not may_pass(error) else "internal"
            if code == "unknown_session" or (self._state and code != "internal"):
                raise
            message = f"the outcome of the commit is unknown: {error}"
            raise KalamError({"code": "commit_unknown", "sqlstate": "08007", "message": message}, 0) from error

    def close(self) -> None:
        """Roll back. If the request is lost, the server does so after a timeout."""
        self._ended = _ENDED
        if self._id != "new":
            with contextlib.suppress(Exception):
                self._transport.attempt(Request(self._user, f"/v1/sessions/{self._id}", method="DELETE"))


class Transaction:
    """A with block that commits at its end, or rolls back if it raises an exception."""

    def __init__(self, session: SqlSession, savepoint: str = "", isolation: Isolation | None = None) -> None:
        if isolation is not None and isolation not in get_args(Isolation):
            raise ValueError(f"unknown isolation level {isolation!r}")
        self._begin = f"BEGIN ISOLATION LEVEL {isolation}" if isolation else "BEGIN"
        self._session, self._savepoint = session, savepoint
        self._open = False

    def __enter__(self) -> Transaction:
        if self._open:
            raise RuntimeError("the transaction is already open: use its method transaction to nest another")
        try:
            self._session.exec(f"SAVEPOINT {self._savepoint}" if self._savepoint else self._begin)
        except BaseException:
            if not self._savepoint:
                self._session.close()
            raise
        self._open = True
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        self._open = False
        with contextlib.ExitStack() as undo:
            undo.callback(self._roll_back)
            if not failure and self._savepoint:
                self._session.exec(f"RELEASE {self._savepoint}")
                undo.pop_all()
            elif not failure:
                with self._session.lock:
                    self._session.commit()

    def _roll_back(self) -> None:
        if not self._savepoint:
            self._session.close()
            return
        with contextlib.suppress(Exception):  # the commit then fails too
            self._session.exec(f"ROLLBACK TO {self._savepoint}; RELEASE {self._savepoint}")

    def query(self, sql: str, params: Iterable[Any] = ()) -> Result:
        """Run one statement, with params as $1, $2, ..."""
        return single(self.exec(sql, params))

    def exec(self, sql: str, params: Iterable[Any] = ()) -> list[Result]:
        """Run one or more statements and return the result of each."""
        if not self._open:
            raise _no_transaction("a transaction can be used only within its with block")
        return self._session.exec(sql, params)

    def transaction(self) -> Transaction:
        """Return a savepoint for a nested with block. An exception undoes only that block."""
        return Transaction(self._session, f"link_{secrets.token_hex(8)}")
