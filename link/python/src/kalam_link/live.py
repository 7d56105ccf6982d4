"""Live results as lists of rows."""

from __future__ import annotations

import asyncio
import contextlib
import threading
from collections.abc import AsyncIterator, Callable, Iterator

from .liveresult import LiveResult, Overlay, Snapshot
from .threads import Caller


class _Live:
    """The operations that do not wait."""

    def __init__(self, result: LiveResult) -> None:
        self._result, self._set = result, result.set
        self._entered = False

    @property
    def snapshot(self) -> Snapshot:
        """The current rows and status. It no longer changes after close."""
        with self._set.lock:
            return self._result.snapshot

    @contextlib.contextmanager
    def optimistic(self, update: Overlay) -> Iterator[None]:
        """Show a change at once, while a with block writes it through the same client.

        update gets a copy of the rows and returns the changed list. It may be called repeatedly and
        from any thread. The stored rows replace the change, and an exception rolls it back.
        The block delays all results of the client. After 5 s of delay, the change is withdrawn,
        unless its write is still being sent.
        """
        with self._set.writing() as write:
            with self._set.lock:
                if self._is_open():
                    self._result.overlays[write] = update
                    self._result.render()
            yield

    def _open(self) -> None:
        self._set.add(self._result)
        self._entered = True

    def _is_open(self) -> bool:
        if not self._entered:
            raise RuntimeError("a live result runs only inside a with or async with statement")
        with self._set.lock:
            return self._result in self._set.results

    def _differs(self, seen: Snapshot | None) -> Callable[[], bool]:
        return lambda: self.snapshot is not seen

    def _deliver(self) -> Snapshot:
        with self._set.lock:
            snapshot, recovering = self.snapshot, self._result.recovering
        if snapshot.status == "error" and snapshot.error and not recovering:
            raise snapshot.error
        return snapshot

    def _extend(self) -> Callable[[], bool]:
        """Start to load a page, and return the condition that it has arrived."""

        def loaded() -> bool:
            with self._set.lock:
                if longer and longer.error:
                    raise longer.error
                return not longer or self._result.longer is not longer

        with self._set.lock:
            longer = self._result.extend() if self._is_open() else None
        return loaded


class LiveRows(_Live):
    """The result of a live query, maintained inside a with statement. Safe for several threads.

    A loop gets the current snapshot, and then the newest one after each change. A permanent error
    of the query is raised.
    """

    def __enter__(self) -> LiveRows:
        self._open()
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """End the query, and the loops that read it without an error."""
        self._set.remove(self._result)

    def __iter__(self) -> Iterator[Snapshot]:
        seen = None
        while self._until(self._differs(seen)):
            yield (seen := self._deliver())

    def wait(self) -> Snapshot:
        """Wait until the status is live, and return that snapshot."""
        for snapshot in self:
            if snapshot.status == "live":
                return snapshot
        raise RuntimeError("the live result is closed")

    def load_more(self) -> None:
        """Add a page if has_more is true, and wait for it."""
        self._until(self._extend())

    def _until(self, condition: Callable[[], bool]) -> bool:
        """Wait for a condition. Return false if the result is closed."""
        changed = threading.Event()
        with self._result.changed.calling(changed.set):
            while (is_open := self._is_open()) and not condition():
                changed.wait()
                changed.clear()
        return is_open


class AsyncLiveRows(_Live):
    """LiveRows for async with and async for."""

    async def __aenter__(self) -> AsyncLiveRows:
        Caller().context.run(self._open)
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """End the query, and the loops that read it without an error."""
        self._set.remove(self._result)

    def __aiter__(self) -> AsyncIterator[Snapshot]:
        return _Snapshots(self)

    async def wait(self) -> Snapshot:
        """Wait until the status is live, and return that snapshot."""
        async for snapshot in self:
            if snapshot.status == "live":
                return snapshot
        raise RuntimeError("the live result is closed")

    async def load_more(self) -> None:
        """Add a page if has_more is true, and wait for it."""
        await self._until(self._extend())

    async def _until(self, condition: Callable[[], bool]) -> bool:
        changed, loop = asyncio.Event(), asyncio.get_running_loop()

        def wake() -> None:
            with contextlib.suppress(RuntimeError):  # the loop has been closed
                loop.call_soon_threadsafe(changed.set)

        await asyncio.sleep(0)  # a reader that always lags must not monopolize the loop
        with self._result.changed.calling(wake):
            while (is_open := self._is_open()) and not condition():
                await changed.wait()
                changed.clear()
        return is_open


class _Snapshots(AsyncIterator[Snapshot]):
    """One loop over a result. Unlike a generator, it remains usable after a timeout."""

    def __init__(self, live: AsyncLiveRows) -> None:
        self._live = live
        self._seen: Snapshot | None = None

    async def __anext__(self) -> Snapshot:
        if not await self._live._until(self._live._differs(self._seen)):
            raise StopAsyncIteration
        self._seen = self._live._deliver()
        return self._seen
