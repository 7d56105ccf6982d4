"""Keeps a live query, or a set of them, connected."""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Callable, Generator, Iterator
from typing import TypeVar
from urllib.parse import quote

from .error import KalamError, TokenError, is_proxy_failure, may_pass
from .retry import has_lasted, pause
from .scope import check_cancelled
from .session import Session
from .transport import Request, Transport

T = TypeVar("T")


def reconnecting(
    transport: Transport, session: Session, connect: Callable[[], Generator[T, None, None]], wake: threading.Event,
    closed: Callable[[], bool] = lambda: False, lost: Callable[[Exception], None] = lambda _: None,
) -> Iterator[T]:  # fmt: skip
    """Return the events of one connection after another, until closed or the end of the session.

    lost is called between two connections, and wake ends the pause that follows.
    """
    failures = 0
    refused: float | None = None  # since when the token function has had no valid token
    while not closed():
        began, told = time.monotonic(), False
        failure: Exception | None = None
        try:
            with contextlib.closing(connect()) as events:
                for event in events:
                    told, refused = True, None
                    yield event
        except Exception as error:
            check_cancelled()
            if closed() or session.ended:
                return
            transport.seen.forget_if_lost(error)
            failure = error.error if isinstance(error, TokenError) else error
            expired = isinstance(error, KalamError) and (error.code, error.status) == ("unauthorized", 0)
            if session.tokens and expired:
                lost(error)
                continue  # it goes on with a new token
            if session.tokens and session.tokens.are_late(error):
                refused = refused or time.monotonic()
                if time.monotonic() >= refused + transport.patience:
                    raise
            elif not may_pass(error) and not is_proxy_failure(error):
                raise failure from failure.__cause__
            transport.outage.note(failure, time.monotonic() if told else began)
        if told and has_lasted(began):
            failures = 0
        lost(failure or ConnectionError("the connection was lost"))
        session.sleep(pause(failures, failure), wake)
        failures += 1


def renew(transport: Transport, session: Session, query: str, closed: Callable[[], bool]) -> None:
    """Give the live query a new token. If that fails it ends, and starts again."""
    tokens = session.tokens
    if tokens is None:
        return
    try:
        tokens.other(tokens.last, closed)
        transport.attempt(Request(session, f"/v1/subscriptions/{quote(query, safe='')}/renew", b""))
    except Exception as error:
        check_cancelled()
        if not closed() and not session.ended:
            transport.outage.note(error, time.monotonic())
