"""The client."""

from __future__ import annotations

import asyncio
import contextvars
import functools
import secrets
import ssl
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, ParamSpec, TypeVar
from urllib.parse import quote

from .arguments import collected, copied
from .auth import Auth, Login
from .batcher import drain
from .error import KalamError
from .events import Row
from .eventtable import EventTable, quote_table
from .live import LiveRows, _Live
from .liveresult import LiveResult, Snapshot
from .liveset import LiveSet
from .order import is_ordered
from .result import Column, Result, Written, read_result, single
from .shared import statement_target
from .subscription import Subscription
from .table import Table
from .transaction import Isolation, SqlSession, Transaction
from .transport import SQL, Request, Transport
from .values import call_arguments, encode, parameters
from .worker import Effect, Worker

if TYPE_CHECKING:
    import pandas
    import pyarrow

__all__ = ["Client", "Column", "Result", "Table", "Written"]

P = ParamSpec("P")
T = TypeVar("T")


class Client:
    """A client of one server. Safe for several threads."""

    def __init__(
        self,
        address: str = "http://127.0.0.1:2900",
        *,
        user: str = "",
        password: str = "",
        token: str | Callable[[], str] | None = None,
        namespace: str = "default",
        headers: Mapping[str, str] | None = None,
        tls: ssl.SSLContext | None = None,
        patience: float | None = None,
        on_retry: Callable[[Exception], None] | None = None,
        read_own_writes: bool = False,
        timeout: float = 10.0,
        ordered: bool = True,
        combine: bool = False,
    ) -> None:
        """Make a client of the server at http://host:port; nothing is sent yet.

        token is a bearer token, or a function that is called for the first one, and for another
        when the server refuses the last one or says that it expires. If it fails, or has no new
        token yet, it is called again. It must return tokens of one user: see set_token.
        If it takes longer than timeout, live queries and other threads call it again. A request
        calls it in its own thread and waits for it, so the function needs a timeout of its own.
        tls is for servers whose certificate the system does not trust.
        patience is for how many seconds a request is repeated after its first failure: 30, or 10 if
        the server has never answered.
        on_retry is called before each retry, in place of the warning in the log.
        With read_own_writes queries and live queries include the client's earlier writes, on
        whichever node of a cluster they run.
        timeout is after how many seconds without an answer an attempt is given up and repeated.
        Later attempts get more time, and a statement as much as the server works on it.
        With ordered, writes wait for earlier ones that are being retried or are overdue, and are
        then sent one at a time in the order of the calls.
        With combine, one request of writes runs at a time, and the writes that wait meanwhile share
        the next. A write's reply and cancellation then depend on the others of its request.
        """
        if combine and not ordered:
            raise ValueError("combine needs ordered writes")
        if user:
            scheme, _, host = address.partition("://")
            address = f"{scheme}://{quote(user, safe='')}:{quote(password, safe='')}@{host.rpartition('@')[2]}"
        self._transport = Transport(
            address, dict(headers or {}), token, tls, patience, on_retry, timeout, ordered, combine
        )
        self._namespace = namespace
        self._seen = self._transport.seen if read_own_writes else None
        self._live = LiveSet(self._transport, read_own_writes)
        self._auth = Auth(self._transport, self._live)

    def set_token(self, token: str | Callable[[], str] | None) -> None:
        """Switch to another user, or sign out with None.

        Requests that have no answer yet fail with the code user_changed. Live queries get a Reset
        and start over as the new user.
        """
        self._auth.set_token(token)

    @property
    def login(self) -> Login | None:
        """The current session; None without one, or once the client has noticed its end."""
        return self._auth.login

    def sign_up(self, user: str, password: str) -> Login:
        """Create an account and sign in. The server must allow sign-up."""
        return self._auth.prepare("signup", user=user, password=password)()

    def sign_in(self, user: str, password: str) -> Login:
        """Start a session, and switch to its user like set_token. A failure changes nothing."""
        return self._auth.prepare("signin", user=user, password=password)()

    def resume(self, refresh_token: str) -> Login:
        """Like sign_in, but continue the session of an earlier Login."""
        return self._auth.prepare("refresh", refresh_token=refresh_token)()

    def refresh(self) -> None:
        """Get a new access token now. The client does this automatically when one expires."""
        self._auth.refresh()

    def change_password(self, password: str, new_password: str) -> None:
        """Set the signed-in user's password. This session continues, and the user's others end."""
        self._auth.change_password(password, new_password)

    def sign_out(self) -> None:
        """End the session. The client becomes anonymous even if the request fails."""
        self._auth.become_anonymous()
        self._auth.revoke()

    def submit(self, call: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> asyncio.Future[T]:
        """Run a call of this client, such as table.upsert, without blocking the asyncio loop.

        Submitted calls run one at a time in the order of their submission, awaited or not. They
        are made as the present user, or fail with the code user_changed. Rows and parameters
        are copied at once, so the caller may change them afterwards.
        """
        session = self._transport.session
        # To another function an iterable may be something else than rows, such as a live query.
        method: Callable[..., T] = call
        values: tuple[Any, ...] = args
        keywords: dict[str, Any] = kwargs
        while isinstance(method, functools.partial):
            values, keywords = (*method.args, *values), {**method.keywords, **keywords}
            method = method.func
        owner = getattr(method, "__self__", None)
        if values and getattr(type(values[0]), getattr(method, "__name__", ""), None) is method:
            owner = values[0]  # an unbound method
        copy: Callable[[Any], Any] = collected
        if not isinstance(owner, (Client, Table, EventTable)):
            method, values, keywords, copy = call, args, kwargs, copied
        values = tuple(value if value is owner else copy(value) for value in values)
        bound = functools.partial(method, *values, **{name: copy(value) for name, value in keywords.items()})
        run = functools.partial(self._transport.run_in, session, bound)
        return asyncio.get_running_loop().run_in_executor(session.worker, contextvars.copy_context().run, run)

    def close(self) -> None:
        """Wait for the rows of writers, and close idle connections.

        Live queries and writers continue, and the client may be used again.
        """
        drain(list(self._transport.session.batchers.values()))
        self._transport.close()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def query(
        self, sql: str, params: Iterable[Any] = (), *, at_least: str | None = None, idempotency_key: str | None = None
    ) -> Result:
        """Run one statement, with params as $1, $2, ...

        A write takes effect once, however often it has to be sent.
        """
        return single(self.exec(sql, params, at_least=at_least, idempotency_key=idempotency_key))

    def exec(
        self, sql: str, params: Iterable[Any] = (), *, at_least: str | None = None, idempotency_key: str | None = None
    ) -> list[Result]:
        """Run one or more statements and return the result of each."""
        statement = self._statement(sql, params, at_least)
        writes, target = is_ordered(sql), statement_target(sql)
        post = self._transport.post
        return self._results(lambda: post(SQL, statement, idempotency_key, writes=writes, target=target))

    def call(
        self,
        function: str,
        args: Mapping[str, Any] | Sequence[Any] = (),
        *,
        at_least: str | None = None,
        idempotency_key: str | None = None,
    ) -> Result:
        """Call a function or procedure, with arguments by name or by position.

        The call takes effect once, however often it has to be sent.
        """
        request = {**self._statement("", (), at_least), "function": function, **call_arguments(args)}
        return single(self._results(lambda: self._transport.post(SQL, request, idempotency_key, writes=True)))

    def transaction(self, *, isolation: Isolation | None = None) -> Transaction:
        """Return a transaction for a with statement. All its requests must reach the same node.

        A failed transaction has changed nothing, unless the error has the code commit_unknown.
        """
        return Transaction(SqlSession(self), isolation=isolation)

    def _results(self, send: Callable[[], Any]) -> list[Result]:
        try:
            reply = send()
        except KalamError as error:
            error.results = [r if isinstance(r, Result) else read_result(r) for r in error.results]
            raise
        results = [read_result(r) for r in reply["results"]]
        for result in results:
            self._wrote(result.position)
        if reply.get("error"):
            raise KalamError(reply["error"], 0, results)
        return results

    def arrow(self, sql: str, params: Iterable[Any] = (), *, at_least: str | None = None) -> pyarrow.Table:
        """Run a query and return its result, of any size, as an Arrow table. It needs pyarrow."""
        import pyarrow.ipc

        body = encode(self._statement(sql, params, at_least))
        arrow = "application/vnd.apache.arrow.stream"
        request = Request(self._transport.session, SQL, body, secrets.token_hex(16), arrow)
        reply = self._transport.send(request, writes=is_ordered(sql))
        with pyarrow.ipc.open_stream(reply.body) as stream:
            return stream.read_all()

    def df(self, sql: str, params: Iterable[Any] = (), *, at_least: str | None = None) -> pandas.DataFrame:
        """Run a query and return its result as a data frame. It needs pandas and pyarrow."""
        return self.arrow(sql, params, at_least=at_least).to_pandas()

    def table(self, name: str) -> Table:
        """Return the table with the name "namespace.table". The first dot ends the namespace."""
        namespace, table = name.split(".", 1) if "." in name else ("", name)
        return Table(self._transport, namespace or self._namespace, table, self._wrote, self._at_least)

    def event_table(self, name: str, *, stream_column: str = "stream", version_column: str = "version") -> EventTable:
        """Return an event table, named as in table. Reuse it: its first read fetches a type."""
        return EventTable(self, name, stream_column, version_column)

    def work(
        self,
        queue: str,
        handle: Callable[[Row], Effect | None],
        *,
        stop: threading.Event | None = None,
        retry_delay: float = 1.0,
        on_error: Callable[[Exception], None] | None = None,
    ) -> None:
        """Process the jobs of a queue one at a time, until stop is set.

        A permanent error or a change of user is raised. Other errors go to on_error or the log.
        retry_delay is the delay in seconds after the first failed attempt of a job. It doubles with
        each attempt, up to a factor of 1,024.
        """
        worker = Worker(self, quote_table(queue), handle, stop or threading.Event(), float(retry_delay), on_error)
        self._transport.run_in(self._transport.session, worker.run)

    def subscribe(
        self,
        sql: str,
        params: Iterable[Any] = (),
        *,
        from_position: str = "",
        snapshot: bool = True,
        last_rows: int | None = None,
        dialect: str | None = None,
        coalesce: bool = False,
        name: str | None = None,
        replace: bool = False,
        at_least: str | None = None,
    ) -> Subscription:
        """Return the live query; it connects when a loop reads it.

        from_position starts after that position, or at "offset:N", without initial rows.
        snapshot=False starts without initial rows, last_rows with so many, those changed last.
        dialect="postgres" selects PostgreSQL's dialect.
        coalesce merges changes of the same row that wait for a slow loop.
        name makes it durable: a later one with that name goes on after the last position that was
        acknowledged, and ends the one that is open.
        replace replaces another query that is stored under the name. Without it that is an error.
        """
        request = {
            **self._statement(sql, params, at_least),
            "last_rows": last_rows,
            "dialect": dialect,
            "coalesce": "key" if coalesce else None,
            "name": name,
            "replace": replace or None,
            "ack": "client" if name else None,
        }
        return Subscription(self._transport, request, from_position, snapshot)

    def live(
        self,
        sql: str,
        params: Iterable[Any] = (),
        *,
        page_size: int | None = None,
        reverse: bool = False,
        last_rows: int | None = None,
        dialect: str | None = None,
    ) -> LiveRows:
        """Return the result of a live query as a list, which is maintained in a with statement.

        page_size replaces the LIMIT of a query with ORDER BY, and load_more adds a page.
        reverse reverses the list. last_rows keeps only that many of the newest rows of a stream.
        """
        request = self._statement(sql, params, None)
        request.pop("at_least", None)  # it applies to the whole set
        if last_rows is not None:
            request["last_rows"] = last_rows
        if dialect is not None:
            request["dialect"] = str(dialect)
        return LiveRows(LiveResult(self._live, request, page_size, reverse))

    def snapshots(self, *results: _Live) -> tuple[Snapshot, ...]:
        """Return the snapshots of several results. Those that are live are at the same position."""
        if any(result._set is not self._live for result in results):
            raise ValueError("a live result belongs to another client")
        with self._live.lock:
            return tuple(result.snapshot for result in results)

    def _statement(self, sql: str, params: Iterable[Any], at_least: str | None) -> dict[str, Any]:
        request: dict[str, Any] = {"sql": sql, "namespace": self._namespace}
        if values := parameters(sql, params):
            request["params"] = values
        if at_least := self._at_least(at_least):
            request["at_least"] = at_least
        return request

    def _at_least(self, position: str | None) -> str | None:
        return position or (str(self._seen) if self._seen else None)

    def _wrote(self, position: str) -> None:
        self._live.wrote(position)
        if self._seen:
            self._seen.add(position)
