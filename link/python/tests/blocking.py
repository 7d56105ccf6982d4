"""Gives AsyncClient the interface of Client, so that both run the same tests."""

import asyncio
import inspect
import threading
from collections.abc import Callable, Iterator
from typing import Any

from kalam_link import AsyncClient

_loop = asyncio.new_event_loop()
threading.Thread(target=_loop.run_forever, daemon=True).start()


def _on_loop(method: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    async def call() -> Any:
        result = method(*map(_argument, args), **{name: _argument(value) for name, value in kwargs.items()})
        return await result if inspect.isawaitable(result) else result

    result = asyncio.run_coroutine_threadsafe(call(), _loop).result()
    return Blocking(result) if type(result).__name__.startswith("Async") else result


def _argument(value: Any) -> Any:
    """Return the asynchronous form of a callback or an event."""
    if isinstance(value, Blocking):
        return value.target
    if isinstance(value, threading.Event):
        event = asyncio.Event()
        vars(value)["set"] = lambda: _on_loop(event.set)
        return event
    return (lambda *args: asyncio.to_thread(value, *args)) if callable(value) else value


class Blocking:
    """Calls the methods of an asynchronous object on an event loop in another thread."""

    def __init__(self, target: Any) -> None:
        self.target = target

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_") or name == "optimistic":
            return getattr(getattr(self.target, "_sync", self.target), name)
        value = getattr(self.target, name)
        return (lambda *args, **kwargs: _on_loop(value, *args, **kwargs)) if callable(value) else value

    def __enter__(self) -> Any:
        return _on_loop(self.target.__aenter__)

    def __exit__(self, *error: object) -> None:
        _on_loop(lambda: self.target.__aexit__(*error))

    def __iter__(self) -> Iterator[Any]:
        items = aiter(self.target)
        return iter(lambda: _on_loop(anext, items, None), None)


def async_client(*args: Any, **kwargs: Any) -> Any:
    return _on_loop(AsyncClient, *args, **kwargs)
