"""Blocking calls from an event loop, and coroutines from those calls."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import contextvars
import inspect
import os
import sys
import threading
from collections import deque
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from typing import Any, ParamSpec, TypeVar

from .error import LoopEndedError
from .scope import Scope, check_cancelled, current_scope, on_cancel

F = TypeVar("F", bound=Callable[..., Any])
P = ParamSpec("P")
T = TypeVar("T")

_IDLE = 1.0
"""Seconds after which an idle thread ends."""

exiting = threading.Event()
"""Set when the interpreter exits, after which a stopped event loop does not run again."""


class Pool:
    """Starts calls in submission order on a limited number of threads.

    Unlike those of a ThreadPoolExecutor, the threads end when idle and never delay the exit.
    """

    def __init__(self, limit: float) -> None:
        self._limit = limit
        self._reset()

    def _reset(self) -> None:
        self._pid = os.getpid()
        self._changed = threading.Condition()
        self._queue: deque[tuple[Future[Any], Callable[[], object]]] = deque()
        self._threads = self._idle = 0

    def submit(self, call: Callable[[], T]) -> Future[T]:
        if self._pid != os.getpid():  # threads do not survive a fork
            self._reset()
        future: Future[T] = Future()
        with self._changed:
            if len(self._queue) >= self._idle and self._threads < self._limit:
                threading.Thread(target=self._serve, name="kalam-link", daemon=True).start()
                self._threads += 1
            self._queue.append((future, call))
            self._changed.notify()
        return future

    def _serve(self) -> None:
        while True:
            with self._changed:
                self._idle += 1
                self._changed.wait_for(lambda: self._queue, _IDLE)
                self._idle -= 1
                if not self._queue:
                    self._threads -= 1
                    return
                future, call = self._queue.popleft()
            if future.set_running_or_notify_cancel():
                try:
                    future.set_result(call())
                except BaseException as error:
                    future.set_exception(error)
            del future, call  # they may keep an abandoned live query open


def coroutine_function(function: F) -> F:
    """Mark a function that returns a coroutine, so that unittest.mock treats it as asynchronous."""
    if sys.version_info >= (3, 12):
        inspect.markcoroutinefunction(function)
    else:
        vars(function)["_is_coroutine"] = vars(asyncio.coroutines)["_is_coroutine"]
    return function


def later(seconds: float, call: Callable[[], object]) -> threading.Timer:
    """Run a call after a delay, in a thread that does not delay the exit."""
    timer = threading.Timer(seconds, call)
    timer.daemon = True
    timer.start()
    return timer


class Caller:
    """The task on whose behalf blocking code runs. Create it on the event loop."""

    def __init__(self) -> None:
        self.loop = asyncio.get_running_loop()
        self.callbacks: set[asyncio.Task[Any]] = set()
        self.scope = Scope()
        self.context = contextvars.copy_context()
        self.context.run(current_scope.set, self.scope)
        self.context.run(_caller.set, self)

    def start(self, pool: Pool, call: Callable[[], T]) -> Future[T]:
        return pool.submit(lambda: self.context.run(call))

    async def wait(self, future: Future[T], keep: Callable[[], bool] = lambda: False) -> T:
        """Return the result of a call. Cancellation interrupts it, and waits for its callbacks.

        If keep returns true and no callback is running, the call continues instead.
        """
        try:
            return await asyncio.wrap_future(future)
        except asyncio.CancelledError:
            future.cancel()
            if self.callbacks or not keep():
                self.scope.cancel()
            if self.callbacks:
                await asyncio.wait(self.callbacks)
            raise


_caller: contextvars.ContextVar[Caller] = contextvars.ContextVar("caller")


def blocking(callback: Callable[P, T | Awaitable[T]]) -> Callable[P, T]:
    """Adapt a callback for blocking code. An awaitable result is awaited on the caller's loop."""

    def call(*args: P.args, **kwargs: P.kwargs) -> T:
        check_cancelled()
        result = callback(*args, **kwargs)
        if not inspect.isawaitable(result):
            return result
        loop = _caller.get().loop
        if _has_ended(loop):
            if inspect.iscoroutine(result):
                result.close()
            raise LoopEndedError
        future: Future[T] = asyncio.run_coroutine_threadsafe(_run_callback(result), loop)
        try:
            with on_cancel(future.cancel):
                while not future.done():
                    if _has_ended(loop) and not future.done():
                        raise LoopEndedError
                    with contextlib.suppress(concurrent.futures.TimeoutError):
                        future.exception(0.1)  # a loop does not announce its end
                return future.result()
        finally:
            future.cancel()
            check_cancelled()

    return call


def _has_ended(loop: asyncio.AbstractEventLoop) -> bool:
    return loop.is_closed() or (exiting.is_set() and not loop.is_running())


async def _run_callback(result: Awaitable[T]) -> T:
    current_scope.set(None)  # the tasks that it starts may outlive the call
    if task := asyncio.current_task():
        callbacks = _caller.get().callbacks
        callbacks.add(task)
        task.add_done_callback(callbacks.discard)
    return await result
