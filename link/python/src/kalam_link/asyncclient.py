"""The client for asyncio, which runs the calls of a Client in threads."""

from __future__ import annotations

import asyncio
import functools
import math
import ssl
import threading
import weakref
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping
from typing import Any, Concatenate, Generic, Literal, ParamSpec, TypeVar

from .arguments import collected
from .asyncsubscription import AsyncSubscription
from .auth import Login
from .client import Client, Table
from .events import Row
from .eventtable import EventTable
from .live import AsyncLiveRows
from .liveresult import Snapshot
from .order import is_ordered, is_query
from .session import Session
from .subscription import Subscription
from .threads import Caller, Pool, blocking, coroutine_function
from .transaction import Isolation, Transaction
from .transport import Transport
from .worker import Effect
from .writer import BUFFER_SIZE, LINGER, AsyncWriter

P = ParamSpec("P")
S = TypeVar("S")
T = TypeVar("T")

Token = str | Callable[[], str | Awaitable[str]] | None
Kind = Literal["read", "write", "wait"]


class _Runner:
    """Runs the calls of one client. Each kind has its own threads, so none starves another."""

    def __init__(self, transport: Transport) -> None:
        self.transport = transport
        self.pools: dict[Kind, Pool] = {"read": Pool(32), "write": Pool(32), "wait": Pool(math.inf)}

    async def run(self, kind: Kind, session: Session, call: Callable[[], T]) -> T:
        caller = Caller()
        turn = caller.context.run(self.transport.reserve, session, kind == "write")
        try:
            return await caller.wait(caller.start(self.pools[kind], lambda: self.transport.run_in(session, call)))
        finally:
            if turn:  # the call may have ended before it sent anything
                session.writes.leave(turn, answered=False)


class _Stop(threading.Event):
    """An asyncio.Event as a thread sees it. The owner cancels waiter."""

    def __init__(self, event: asyncio.Event) -> None:
        super().__init__()
        self._event = event
        self.waiter = asyncio.create_task(event.wait())
        self.waiter.add_done_callback(lambda _: self.set())

    def is_set(self) -> bool:
        return self._event.is_set()


class _Wrapper(Generic[S]):
    def __init__(self, sync: S, runner: _Runner) -> None:
        self._sync, self._runner = sync, runner


def _kind_of(sql: str, *_: object, **__: object) -> Kind:
    return "read" if is_query(sql) else "write" if is_ordered(sql) else "wait"


def _awaitable(
    method: Callable[Concatenate[S, P], T], kind: Kind | None = None
) -> Callable[Concatenate[_Wrapper[S], P], Coroutine[Any, Any, T]]:
    """Return the asynchronous form of a method. By default its SQL determines the kind.

    The user and the arguments are captured by the call, because a task starts only later.
    """

    @functools.wraps(method)
    def call(self: _Wrapper[S], /, *args: Any, **kwargs: Any) -> Any:
        keywords = {name: collected(value) for name, value in kwargs.items()}
        bound = functools.partial(method, self._sync, *map(collected, args), **keywords)
        coroutine: Any = self._runner.run(kind or _kind_of(*args, **kwargs), self._runner.transport.session, bound)
        coroutine.__qualname__ = f"Async{method.__qualname__}"  # for the warning about a missing await
        return coroutine

    return coroutine_function(call)


class AsyncClient(_Wrapper[Client]):
    """A client of one server for asyncio. Its methods and options are those of Client.

    Cancelling a call ends its request. A write that was already sent may still be applied.
    """

    def __init__(
        self,
        address: str = "http://127.0.0.1:2900",
        *,
        user: str = "",
        password: str = "",
        token: Token = None,
        namespace: str = "default",
        headers: Mapping[str, str] | None = None,
        tls: ssl.SSLContext | None = None,
        patience: float | None = None,
        on_retry: Callable[[Exception], Awaitable[None] | None] | None = None,
        read_own_writes: bool = False,
        timeout: float = 10.0,
        ordered: bool = True,
        combine: bool = False,
    ) -> None:
        """Make a client of the server at http://host:port; nothing is sent yet.

        Callbacks run on the event loop if they are asynchronous, and otherwise in a thread.
        With ordered, writes are sent one at a time, in the order in which they start. With combine,
        those that wait share the next request.
        """
        client = Client(
            address, user=user, password=password, token=_adapted(token), namespace=namespace, headers=headers, tls=tls,
            patience=patience, on_retry=_adapted(on_retry), read_own_writes=read_own_writes, timeout=timeout,
            ordered=ordered, combine=combine,
        )  # fmt: skip
        client._transport.serial = False  # calls reserve their turns, and workers remain independent
        super().__init__(client, _Runner(client._transport))
        self._subscriptions = weakref.WeakSet[Subscription]()

    query = _awaitable(Client.query)
    exec = _awaitable(Client.exec)
    call = _awaitable(Client.call)
    arrow = _awaitable(Client.arrow)
    df = _awaitable(Client.df)
    refresh = _awaitable(Client.refresh, "wait")
    change_password = _awaitable(Client.change_password, "wait")

    @coroutine_function
    def sign_up(self, user: str, password: str) -> Coroutine[Any, Any, Login]:
        """Create an account and sign in. The server must allow sign-up."""
        return self._start("signup", user=user, password=password)

    @coroutine_function
    def sign_in(self, user: str, password: str) -> Coroutine[Any, Any, Login]:
        """Start a session and switch to its user. If calls overlap, the later one wins."""
        return self._start("signin", user=user, password=password)

    @coroutine_function
    def resume(self, refresh_token: str) -> Coroutine[Any, Any, Login]:
        """Like sign_in, but continue the session of an earlier Login."""
        return self._start("refresh", refresh_token=refresh_token)

    def _start(self, action: str, **body: str) -> Coroutine[Any, Any, Login]:
        start = self._sync._auth.prepare(action, **body)
        return self._runner.run("wait", self._runner.transport.without_credentials, start)

    @coroutine_function
    def sign_out(self) -> Coroutine[Any, Any, None]:
        """End the session. The client is anonymous at once, even if the call is cancelled."""
        self._sync._auth.become_anonymous()
        return self._runner.run("wait", self._runner.transport.session, self._sync._auth.revoke)

    @property
    def login(self) -> Login | None:
        """The current session; None without one, or once the client has noticed its end."""
        return self._sync.login

    def set_token(self, token: Token) -> None:
        """Switch to another user, or sign out with None, like Client.set_token."""
        self._sync.set_token(_adapted(token))

    async def close(self) -> None:
        """End all live queries, and then act like Client.close. The client may be used again."""
        for subscription in self._subscriptions:
            subscription.close()
        for result in self._sync._live.results.copy():
            self._sync._live.remove(result)
        if self._runner.transport.session.batchers:
            await self._runner.run("wait", self._runner.transport.session, self._sync.close)
        else:
            self._sync.close()

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def transaction(self, *, isolation: Isolation | None = None) -> AsyncTransaction:
        """Return a transaction, like Client.transaction. Use async with."""
        return AsyncTransaction(self._sync.transaction(isolation=isolation), self._runner)

    def table(self, name: str) -> AsyncTable:
        """Return the table with the name "namespace.table". The first dot ends the namespace."""
        return AsyncTable(self._sync.table(name), self._runner)

    def event_table(
        self, name: str, *, stream_column: str = "stream", version_column: str = "version"
    ) -> AsyncEventTable:
        """Return an event table, named as in table. Reuse it: its first read fetches a type."""
        table = self._sync.event_table(name, stream_column=stream_column, version_column=version_column)
        return AsyncEventTable(table, self._runner)

    async def work(
        self,
        queue: str,
        handle: Callable[[Row], Awaitable[Effect | None] | Effect | None],
        *,
        stop: asyncio.Event | None = None,
        retry_delay: float = 1.0,
        on_error: Callable[[Exception], Awaitable[None] | None] | None = None,
    ) -> None:
        """Process the jobs of a queue one at a time, like Client.work.

        stop ends the worker after its current job. Cancellation also cancels the handler, whose job
        is delivered again when its lease expires.
        """
        if not isinstance(stop, asyncio.Event | None):
            raise TypeError("stop must be an asyncio.Event")
        stopped = _Stop(stop or asyncio.Event())
        work = functools.partial(
            self._sync.work, queue, _adapted(handle), stop=stopped, retry_delay=retry_delay, on_error=_adapted(on_error)
        )
        try:
            await self._runner.run("wait", self._runner.transport.session, work)
        finally:
            stopped.waiter.cancel()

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
    ) -> AsyncSubscription:
        """Return the live query, like Client.subscribe; it connects when a loop reads it."""
        subscription = self._sync.subscribe(
            sql, params, from_position=from_position, snapshot=snapshot, last_rows=last_rows, coalesce=coalesce,
            name=name, replace=replace, at_least=at_least, dialect=dialect,
        )  # fmt: skip
        self._subscriptions.add(subscription)
        return AsyncSubscription(subscription, self._runner.pools["read"])

    def live(
        self,
        sql: str,
        params: Iterable[Any] = (),
        *,
        page_size: int | None = None,
        reverse: bool = False,
        last_rows: int | None = None,
        dialect: str | None = None,
    ) -> AsyncLiveRows:
        """Return the result of a live query as a list, like Client.live. Use async with."""
        live = self._sync.live(sql, params, page_size=page_size, reverse=reverse, last_rows=last_rows, dialect=dialect)
        return AsyncLiveRows(live._result)

    def snapshots(self, *results: AsyncLiveRows) -> tuple[Snapshot, ...]:
        """Return the snapshots of several results. Those that are live are at the same position."""
        return self._sync.snapshots(*results)


class AsyncTransaction(_Wrapper[Transaction]):
    """A Transaction whose methods are awaited."""

    query = _awaitable(Transaction.query, "wait")
    exec = _awaitable(Transaction.exec, "wait")

    def transaction(self) -> AsyncTransaction:
        """Return a savepoint for a nested async with block."""
        return AsyncTransaction(self._sync.transaction(), self._runner)

    async def __aenter__(self) -> AsyncTransaction:
        await self._step(self._sync.__enter__)
        return self

    async def __aexit__(self, failure: object, *_: object) -> None:
        await self._step(lambda: self._sync.__exit__(failure))

    async def _step(self, call: Callable[[], object]) -> None:
        """Begin or end the block. If that is cancelled, the whole transaction ends."""
        run = functools.partial(self._runner.run, "wait", self._runner.transport.session)
        try:
            await run(call)
        except asyncio.CancelledError:
            await run(self._sync._session.close)
            raise


class AsyncTable(_Wrapper[Table]):
    """A Table whose methods are awaited."""

    read = _awaitable(Table.read, "read")
    insert = _awaitable(Table.insert, "write")
    upsert = _awaitable(Table.upsert, "write")
    patch = _awaitable(Table.patch, "write")
    delete = _awaitable(Table.delete, "write")

    def writer(self, *, linger: float = LINGER, buffer_size: int = BUFFER_SIZE) -> AsyncWriter:
        """Return a writer, like Table.writer. Use async with."""
        return AsyncWriter(self._sync.writer(linger=linger, buffer_size=buffer_size))


class AsyncEventTable(_Wrapper[EventTable]):
    """An EventTable whose methods are awaited."""

    read = _awaitable(EventTable.read, "read")
    append = _awaitable(EventTable.append, "write")

    def writer(
        self, stream: object, *, expected_version: int | None = None, linger: float = LINGER,
        buffer_size: int = BUFFER_SIZE,
    ) -> AsyncWriter:  # fmt: skip
        """Return a writer, like EventTable.writer. Use async with."""
        sync = self._sync.writer(stream, expected_version=expected_version, linger=linger, buffer_size=buffer_size)
        return AsyncWriter(sync)


def _adapted(option: object) -> Any:
    return blocking(option) if callable(option) else option
