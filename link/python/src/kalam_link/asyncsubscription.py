"""Live queries for asyncio."""

from __future__ import annotations

import asyncio
import functools
import threading
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import Future

from .events import Event
from .subscription import Subscription
from .threads import Caller, Pool, later

_LINGER = 5.0
"""Seconds for which a connection outlives a read that was cancelled during the initial rows."""


class _Connection:
    """One loop over the synchronous subscription."""

    def __init__(self, subscription: Subscription) -> None:
        self.caller, self.events = Caller(), iter(subscription)
        self.read: Future[None] | None = None  # whose result no task has received


class AsyncSubscription:
    """A Subscription for async for. One task reads it, and others may close it.

    Cancelling the read ends the query on the server. The next read resumes it without a gap.
    Initial rows cannot be resumed, so before Ready the query ends only after a delay.
    """

    def __init__(self, subscription: Subscription, requests: Pool) -> None:
        self._sync, self._requests = subscription, requests
        self._reader = Pool(1)
        self._position = subscription.position
        self._undelivered: Event | None = None  # has been read, possibly for a cancelled task
        self._reading = False
        self._lock = threading.Lock()  # guards _lingering
        self._lingering: tuple[_Connection, threading.Timer] | None = None

    @property
    def position(self) -> str:
        """The position after the last event that a loop was given; empty before Ready."""
        return self._position

    @property
    def warnings(self) -> tuple[str, ...]:
        """The server's current warnings, like Subscription.warnings."""
        return self._sync.warnings

    async def acknowledge(self, position: str) -> None:
        """Store the position of a named live query, like Subscription.acknowledge."""
        caller = Caller()
        await caller.wait(caller.start(self._requests, lambda: self._sync.acknowledge(position)))

    async def close(self) -> None:
        """End the live query, and the loop that reads it without an error."""
        self._sync.close()

    async def __aenter__(self) -> AsyncSubscription:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def __aiter__(self) -> AsyncIterator[Event]:
        return _Events(self)

    def _read(self, events: Iterator[Event]) -> None:
        self._undelivered = self._undelivered or next(events, None)

    def _linger(self, connection: _Connection) -> bool:
        """Keep the connection of a cancelled read if a new one would repeat the initial rows."""

        def expire() -> None:
            with self._lock:
                if self._lingering and self._lingering[0] is connection:
                    self._lingering = None
                    connection.caller.scope.cancel()

        if self._sync.position:
            return False
        with self._lock:
            self._lingering = connection, later(_LINGER, expire)
        return True

    def _connect(self) -> _Connection:
        with self._lock:
            lingering, self._lingering = self._lingering, None
        if lingering:
            connection, timer = lingering
            timer.cancel()
            if connection.caller.loop is asyncio.get_running_loop():
                return connection
            connection.caller.scope.cancel()
        return _Connection(self._sync)

    async def _next(self, connection: _Connection) -> Event:
        caller = connection.caller
        while True:
            read, connection.read = connection.read, None
            if not read or read.cancelled():
                read = caller.start(self._reader, functools.partial(self._read, connection.events))
            try:
                await caller.wait(read, keep=lambda: self._linger(connection))
            except asyncio.CancelledError:
                connection.read = read
                raise
            event, self._undelivered = self._undelivered, None
            if event is None:
                raise StopAsyncIteration
            if not self._sync._session.ended:  # otherwise a Reset follows
                self._position = self._sync.position
                return event


class _Events(AsyncIterator[Event]):
    """One loop over a subscription. Unlike a generator, it remains usable after a timeout."""

    def __init__(self, subscription: AsyncSubscription) -> None:
        self._subscription = subscription
        self._connection: _Connection | None = None

    async def __anext__(self) -> Event:
        subscription = self._subscription
        if subscription._reading:
            raise RuntimeError("another task is already reading this subscription")
        self._connection = self._connection or subscription._connect()
        subscription._reading = True
        try:
            return await subscription._next(self._connection)
        except asyncio.CancelledError:
            self._connection = None
            raise
        finally:
            subscription._reading = False
