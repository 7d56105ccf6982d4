"""Requests to one server, with their retries and deadlines."""

from __future__ import annotations

import base64
import contextlib
import http.client
import json
import secrets
import socket
import ssl
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from dataclasses import dataclass
from email.message import Message
from typing import Any, TypeVar
from urllib.parse import SplitResult, quote, unquote, urlsplit

from .connections import SILENCE, Connections, Reply, Stream
from .error import KalamError, SilenceError, TokenError, may_pass, refusal
from .order import Turn
from .position import Frontier
from .retry import Outage, asked_pause, pause
from .session import Session
from .shared import WRITES, shared_text
from .values import decode, encode

SQL = "/v1/sql"

T = TypeVar("T")


@dataclass
class Request:
    """A request on behalf of a user. It is a GET if it has no body."""

    session: Session
    path: str
    body: bytes | None = None
    key: str = ""
    """The idempotency key."""
    accept: str = "application/json"
    once: bool = False
    """It must not be repeated."""
    interactive: bool = False
    """A person is waiting, so a rate limit is reported instead of waited out."""
    periods: int = 1
    """For how many timeouts the server may be silent. Each attempt that exceeds it doubles it."""
    method: str = "GET"
    """The method if it has no body."""
    observe: Callable[[Request, Message], None] = lambda *_: None
    """Gets the headers of each response."""
    target: dict[str, Any] | None = None
    """Its type and table in a shared request; None if it needs its own."""
    delivered: int = 0
    """The attempts that may have reached the server, except those with refused credentials."""
    expired: bool = False
    """It has failed because patience has ended."""


class Transport:
    """Sends requests, again if they fail for a reason that may pass. Safe for several threads."""

    def __init__(
        self, address: str, headers: dict[str, str], token: str | Callable[[], str] | None,
        tls: ssl.SSLContext | None, patience: float | None, on_retry: Callable[[Exception], None] | None,
        timeout: float, ordered: bool, combine: bool,
    ) -> None:  # fmt: skip
        url = urlsplit(address)
        if url.scheme not in ("http", "https") or not url.hostname:
            raise ValueError(f"{address!r} is not the address of a server: use http://host:port")
        if not timeout > 0:
            raise ValueError(f"the timeout must be positive, not {timeout}")
        if tls is not None and url.scheme == "https" and not hasattr(tls, "wrap_socket"):
            raise TypeError("tls must be an SSLContext, such as ssl.create_default_context(cafile=path)")
        self.current = Session({**_basic(url), **headers}, token, timeout)
        others = {name: value for name, value in headers.items() if name.lower() != "authorization"}
        self.without_credentials = Session(others, None, timeout)
        self._pinned: ContextVar[list[Session]] = ContextVar("session")
        self._reserved: ContextVar[Turn | None] = ContextVar("turn", default=None)
        self.on_write: Callable[[Turn], None] = lambda _: None
        """Is called in the context of each ordered write, before it waits for its turn."""
        self.outage = Outage(f"{url.scheme}://{url.netloc.rpartition('@')[2]}", on_retry)
        self._connections = Connections(url, tls, timeout)
        self._patience, self._ordered, self._timeout = patience, ordered, timeout
        self.serial = combine
        """A write without a reserved turn waits for all earlier ones too."""
        self._shares = combine  # false also if the server or a proxy refuses shared requests
        self._lock = threading.Lock()
        self.seen = Frontier()
        """What the client has written with read_own_writes, or optimistically."""

    @property
    def session(self) -> Session:
        """The session of new requests."""
        return next(iter(self._pinned.get(())), self.current)

    def run_in(self, session: Session, call: Callable[[], T]) -> T:
        """Run a call whose requests belong to a session, even if that has been replaced."""
        pin = [session]
        token = self._pinned.set(pin)
        try:
            return call()
        finally:
            pin.clear()  # tasks that inherited the context may outlive the call
            self._pinned.reset(token)

    def reserve(self, session: Session, writes: bool) -> Turn | None:
        """Take the turn of the write that this context will send later. The caller leaves it."""
        turn = session.writes.enter_line() if writes and self._ordered else None
        self._reserved.set(turn)
        if turn:
            self.on_write(turn)
        return turn

    def close(self) -> None:
        """Close the connections that are kept."""
        self._connections.close()

    def set_token(self, token: str | Callable[[], str] | None, first: str) -> bool:
        """End the session and start that of another user. Return false if the token is the same.

        first is used before a token function is called, unless it is empty.
        """
        with self._lock:
            former = self.current
            if isinstance(token, str) and token == former.token:
                return False
            session = Session(self.without_credentials.headers, None if token == "" else token, self._timeout)
            if session.tokens:
                session.tokens.last = first
            self.current = session
        former.end()
        return True

    @property
    def patience(self) -> float:
        """For how many seconds a request is repeated after its first failure."""
        return self._patience if self._patience is not None else 30.0 if self.outage.reached else 10.0

    def post(
        self, path: str, payload: object, key: str | None = None, *, writes: bool = False,
        session: Session | None = None, target: dict[str, Any] | None = None,
    ) -> Any:  # fmt: skip
        """Send JSON and return the reply's.

        key is the idempotency key: by default a random one. With an empty one it is sent only once.
        """
        key = secrets.token_hex(16) if key is None else _key_text(key)
        request = Request(session or self.session, path, encode(payload), key, once=not key, target=target)
        return decode(self.send(request, writes=writes).body)

    def send(self, request: Request, *, writes: bool = False) -> Reply:
        """Send a request until it is answered. With writes it keeps its order among the writes."""
        if not writes or not self._ordered:
            return self._again(request, None)
        order, answered = request.session.writes, False
        turn = self._reserved.get() or (order.enter_line() if self.serial else order.enter())
        if self._shares and request.target and request.key and request.body:
            turn.text = shared_text(request.target, request.key, request.body)
        turn.large = len(request.body or b"") > 64 << 10
        self.on_write(turn)
        try:
            reply = self._again(request, turn)
            answered = True
        except KalamError as error:
            answered = not may_pass(error)
            raise
        finally:
            order.leave(turn, answered)
        return reply

    def _again(self, request: Request, turn: Turn | None) -> Reply:
        """Make attempts until one succeeds, fails for good, or patience has ended."""
        session = request.session
        failed: float | None = None  # the time of the first failure
        n = 0
        while True:
            if turn:
                since = session.writes.wait(turn, self.patience)
                if since and not turn.answer and (seconds := session.writes.remaining_pause(since + self.patience)):
                    session.sleep(seconds, threading.Event())
                    continue
                failed, turn.attempted = failed or since, True
            began = time.monotonic()
            try:
                return self._attempt_shared(request, turn) if turn and turn.text and n == 0 else self.attempt(request)
            except Exception as caught:
                session.check()
                self.seen.forget_if_lost(caught)
                error = caught.error if isinstance(caught, TokenError) else caught
                now, seconds = time.monotonic(), pause(n, error)
                if turn:
                    session.writes.postpone(asked_pause(error))
                if failed is None or (isinstance(error, SilenceError) and error.reachable):
                    failed = now
                passing = may_pass(caught) or (session.tokens and session.tokens.are_late(error))
                limited = request.interactive and isinstance(error, KalamError) and error.status == 429
                final = request.once or limited or not passing or now + seconds > failed + self.patience
            if final:
                request.expired = bool(passing) and not request.once and not limited
                raise error
            if turn:
                session.writes.failed(turn, error)
            self.outage.note(error, began)
            session.sleep(seconds, threading.Event())
            n += 1

    def _attempt_shared(self, request: Request, turn: Turn) -> Reply:
        """Make the first attempt of a write, unless the request of an earlier one has made it.

        The writes that get no answer are sent again later, with the same idempotency keys.
        """
        if not turn.answer and self._shares and len(turns := request.session.writes.sharing(turn)) > 1:
            for other, answer in zip(turns, self._exchange_shared(request.session, turns), strict=False):
                other.answer = answer
        if not turn.answer or turn.answer.status == http.client.UNAUTHORIZED:  # it may need a new token
            return self.attempt(request)
        return self._accepted(turn.answer)

    def _exchange_shared(self, session: Session, turns: list[Turn]) -> list[Reply]:
        """Send writes in one request, and return the answers to the first of them."""
        body = b'{"writes":[%s]}' % b",".join(turn.text for turn in turns)
        try:
            reply = self.attempt(Request(session, WRITES, body, secrets.token_hex(16)))
            return [Reply(a["status"], reply.headers, encode(a["body"])) for a in decode(reply.body)["answers"]]
        except KalamError as error:
            if may_pass(error) or error.status in (0, http.client.UNAUTHORIZED):
                raise
            if error.status < 500:  # an older server, a proxy or a limit
                self._shares = False
        except (json.JSONDecodeError, KeyError):
            self._shares = False
        return []

    def attempt(self, request: Request) -> Reply:
        """Send a request once. A refusal by the server is a KalamError."""
        headers = {"Accept": request.accept}
        if request.body is not None:
            headers["Content-Type"] = "application/json"
        if request.key:
            headers["Idempotency-Key"] = request.key

        def exchange(signed: dict[str, str]) -> Reply:
            reply = self._exchange(request, {**signed, **headers})
            request.observe(request, reply.headers)
            return reply

        return self._authorized(request.session, exchange)

    @contextlib.contextmanager
    def stream(
        self, session: Session, path: str, payload: object, opened: Callable[[socket.socket], None],
        closed: Callable[[], bool],
    ) -> Iterator[Stream]:  # fmt: skip
        """Start a live query. opened gets its socket, so that another thread can interrupt it.

        closed ends the wait for a token.
        """
        headers = {"Content-Type": "application/json", "Accept": "text/event-stream"}
        streams: list[Stream] = []

        def attempt(signed: dict[str, str]) -> Reply:
            connection = held.enter_context(contextlib.closing(self._connections.connect()))
            connection.sock.settimeout(SILENCE)
            held.enter_context(session.using(connection.sock))
            opened(connection.sock)
            self._connections.send(connection, path, encode(payload), {**signed, **headers})
            response = held.enter_context(connection.getresponse())
            streams.append(Stream(response))
            return Reply(response.status, response.headers, b"" if response.status == 200 else response.read())

        with contextlib.ExitStack() as held:
            self._authorized(session, attempt, closed)
            yield streams[-1]

    def _authorized(
        self, session: Session, attempt: Callable[[dict[str, str]], Reply], stop: Callable[[], bool] | None = None
    ) -> Reply:
        """Send a request with the last token and, if that is refused, once more with a new one."""
        session.check()
        if session.tokens is None:
            reply = attempt(session.headers)
        else:
            used = session.tokens.other("", stop)
            reply = attempt({**session.headers, "Authorization": f"Bearer {used}"})
            if reply.status == http.client.UNAUTHORIZED:
                reply = attempt({**session.headers, "Authorization": f"Bearer {session.tokens.other(used, stop)}"})
        return self._accepted(reply)

    def _accepted(self, reply: Reply) -> Reply:
        """Return a reply, or raise its refusal."""
        if reply.status < 300:
            self.outage.end()
            return reply
        self.outage.reached = True
        error, results = refusal(reply.body, reply.status, reply.headers["Retry-After"])
        raise KalamError(error, reply.status, results)

    def _exchange(self, request: Request, headers: dict[str, str]) -> Reply:
        def exchange(connection: http.client.HTTPConnection) -> Reply:
            with contextlib.ExitStack() as unused:
                unused.callback(connection.close)
                with request.session.using(connection.sock):
                    unused.pop_all()
                    request.delivered += 1
                    reply = self._connections.exchange(
                        connection,
                        request.path,
                        request.body,
                        headers,
                        lambda n: self._judge(request, n),
                        request.method,
                    )
            if reply.status == http.client.UNAUTHORIZED:
                request.delivered -= 1
            return reply

        if not request.once and (kept := self._connections.kept()):
            try:
                return exchange(kept)
            except (ConnectionError, http.client.BadStatusLine):
                request.session.check()
                self.close()  # the server has closed those that were idle
        return exchange(self._connections.connect())

    def _judge(self, request: Request, periods: int) -> None:
        """Raise SilenceError if an attempt ends after so many timeouts without data.

        A statement may rightly take any time. The server is asked whether it runs the statement,
        and the attempt goes on if it does. In a cluster another node may get that question, which
        is why the time also grows for statements.
        """
        self.close()  # the idle connections may be dead too
        asks = request.path in (SQL, WRITES) or request.once
        if asks and (self._is_running(request) or request.once):
            return
        if periods >= request.periods:
            request.periods *= 2
            raise SilenceError(reachable=asks)

    def _is_running(self, request: Request) -> bool:
        try:
            reply = self.attempt(Request(request.session, f"{SQL}/running?key={quote(request.key, safe='')}"))
            return bool(json.loads(reply.body).get("running"))
        except (KalamError, ValueError):
            return False
        except (OSError, http.client.HTTPException, TokenError) as error:
            raise SilenceError(reachable=False) from error


def _basic(url: SplitResult) -> dict[str, str]:
    """Return the header that signs the user of an address in, if it has one."""
    if not url.username:
        return {}
    user = f"{unquote(url.username)}:{unquote(url.password or '')}"
    return {"Authorization": "Basic " + base64.b64encode(user.encode()).decode()}


def _key_text(key: object) -> str:
    """Return an idempotency key as the server reads it in a header."""
    if isinstance(key, bytes):
        key = key.decode()
    if isinstance(key, bool) or not isinstance(key, (str, int, uuid.UUID)):
        raise TypeError(f"an idempotency key is a str, not {type(key).__name__}")
    text = (key if isinstance(key, str) else str(key)).strip(" \t")
    if key and not text:
        raise TypeError('an idempotency key cannot be blank: use "" for no key')
    if not (text.isascii() and text.isprintable()):
        raise TypeError(f"the idempotency key {text!r} is not printable ASCII: use urllib.parse.quote")
    return text
