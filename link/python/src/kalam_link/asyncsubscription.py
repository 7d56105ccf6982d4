"""Live queries for asyncio."""

from __future__ import annotations

import asyncio
import functools
from collections.abc import AsyncIterator, Iterator

from .events import Event
from .subscription import Subscription
from .threads import Caller, Pool


class AsyncSubscription:
    """A Subscription for async for. One task reads it, and others may close it.

    Cancelling the read ends the query on the server. The next read resumes it without a gap.
    """

    def __init__(self, subscription: Subscription, requests: Pool) -> None:
        self._sync, self._requests = subscription, requests
        self._reader = Pool(1)
        self._position = subscription.position
        self._undelivered: Event | None = None  # has been read, possibly for a cancelled task

    @property
    def position(self) -> str:
        """The position after the last event that a loop was given; empty before Ready."""
        return self._position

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

    async def _next(self, caller: Caller, events: Iterator[Event]) -> Event:
        while True:
            await caller.wait(caller.start(self._reader, functools.partial(self._read, events)))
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
        self._connection: tuple[Caller, Iterator[Event]] | None = None

    async def __anext__(self) -> Event:
        self._connection = self._connection or (Caller(), iter(self._subscription._sync))
        try:
            return await self._subscription._next(*self._connection)
        except asyncio.CancelledError:
            self._connection = None
            raise
