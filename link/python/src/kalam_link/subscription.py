"""Live queries."""

from __future__ import annotations

import contextlib
import os
import socket
import threading
from collections.abc import Callable, Generator, Iterator
from typing import Any
from urllib.parse import quote

from .connections import Frame, Stream, interrupt
from .error import KalamError
from .events import Delete, Event, Initial, Insert, Progress, Ready, Reset, Row, Update
from .reconnect import reconnecting, renew
from .transport import Transport
from .values import instant, typed

_CHANGES = {"insert", "update", "delete"}

_VOID_POSITION = "0.0.100000000000000000"
"""A position of no query, which the server answers with a reset and the current rows.

Without a position a query with a name would resume at the stored one, and get no rows.
"""


class Subscription:
    """A live query: loop over it.

    It connects when a loop reads it, and again when the connection is lost: it goes on after the
    last event, without a gap or a repetition. Leaving the loop frees the query on the server, and
    another loop goes on where it was. One thread reads; close may be called by others.
    """

    def __init__(self, transport: Transport, request: dict[str, Any], position: str, snapshot: bool) -> None:
        self._transport, self._request = transport, request
        self._snapshot = snapshot
        self._position = position
        self._warnings: tuple[str, ...] = ()
        self._started = False  # initial rows have come, but not "ready"
        self._ready = False  # "ready" has come
        self._fresh = False  # after a reset: resume with new initial rows
        self._due: list[Event] = []  # events that belong together and are not all delivered
        self._session = transport.session  # to which the position and the delivered rows belong
        self._owner = self._session  # of the last Ready, or the first session before that
        self._socket: socket.socket | None = None
        self._pid = 0  # of the process that opened the socket
        self._closed = False
        self._wake = threading.Event()  # ends a pause

    @property
    def position(self) -> str:
        """The position after the last event that a loop was given; empty before Ready."""
        return self._position

    @property
    def warnings(self) -> tuple[str, ...]:
        """The server's current warnings, such as that a table has stopped following its source."""
        return self._warnings

    def close(self) -> None:
        """End the live query, and the loop that reads it without an error."""
        self._closed = True
        self._wake.set()
        if tokens := self._session.tokens:
            tokens.wake()
        if (sock := self._socket) and self._pid == os.getpid():
            interrupt(sock)

    def __enter__(self) -> Subscription:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def acknowledge(self, position: str) -> None:
        """Let the server remember, for a live query with a name, what has been dealt with.

        A position from before a Reset has no effect. From a change of user until the next Ready it
        raises user_changed.
        """
        session = self._owner
        session.check()
        if self._fresh:
            return
        path = f"/v1/subscriptions/{quote(self._request.get('name') or '', safe=':')}/ack"
        self._transport.post(path, {"position": position}, session=session)

    def __iter__(self) -> Iterator[Event]:
        self._loop = loop = object()
        with contextlib.closing(self._all_events()) as events:
            for event in events:
                yield event
                if self._loop is not loop:
                    raise RuntimeError("a later loop has read from this subscription")

    def _all_events(self) -> Generator[Event, None, None]:
        self._wake.clear()  # the cancellation of an earlier loop may have set it
        while not self._closed:
            if self._session.ended:
                yield from self._change_user()
            try:
                yield from self._deliver()
                yield from reconnecting(self._transport, self._session, self._connection, self._wake, self._is_closed)
            except Exception:
                if not self._closed and not self._session.ended:
                    raise

    def _change_user(self) -> Iterator[Event]:
        """Move on to the client's current user. The former user's rows are void in any case."""
        if self._transport.session is self._session:  # in a worker or a submitted call
            self._session.check()
        self._session, self._due = self._transport.session, []
        self._wake.clear()
        yield self._reset("the user has changed")

    def _connection(self) -> Generator[Event, None, None]:
        """Return the events of one connection."""
        position = _VOID_POSITION if self._fresh and self._request.get("name") else self._position
        start = {"from": position or None, "snapshot": None if self._fresh else self._snapshot}
        request = {k: v for k, v in {**self._request, **start}.items() if v is not None}
        with self._transport.stream(self._session, "/v1/subscribe", request, self._opened, self._is_closed) as stream:
            yield from self._events(stream)

    def _is_closed(self) -> bool:
        return self._closed

    def _opened(self, sock: socket.socket) -> None:
        self._pid, self._socket = os.getpid(), sock
        if self._closed:
            interrupt(sock)

    def _events(self, stream: Stream) -> Iterator[Event]:
        convert: Callable[[Row], Row] = dict
        query = ""  # the id under which the server knows the live query
        open_changes: list[Event] = []  # of a result, whose position has not come yet
        for frame in stream.frames():
            if self._closed:
                return
            self._session.check()
            if frame.event == "expiring":
                renew(self._transport, self._session, query, self._is_closed)
                continue
            if frame.event in ("subscribed", "warnings"):
                self._warnings = tuple(frame.data.get("warnings", ()))
            if frame.event == "subscribed":
                query = frame.data.get("id", "")
                convert = typed(frame.data["columns"])
                if self._started:
                    yield self._reset("the connection was lost before all initial rows had come")
                continue
            event = self._event(frame, convert)
            if event is None:
                continue
            if isinstance(event, Reset):
                open_changes = []
            open_changes.append(event)
            if not frame.id and frame.event in _CHANGES:
                continue
            self._due, open_changes = open_changes, []
            yield from self._deliver()

    def _deliver(self) -> Iterator[Event]:
        """Deliver the due events. With the last one the subscription moves on to its position.

        They are delivered even after close, or a copy of the result would not match the position.
        """
        while self._due:
            self._session.check()
            event = self._due.pop(0)
            if not self._due and not isinstance(event, (Initial, Reset)):
                self._position = event.position
            yield event

    def _event(self, frame: Frame, convert: Callable[[Row], Row]) -> Event | None:
        """Turn a frame into an event for the loop; None if it is none, or one of a newer server."""
        data, position = frame.data, frame.id or self._position
        if frame.event == "row":
            self._started = True
            return Initial(convert(data["row"]), data.get("index"), **_origin(data))
        if frame.event in ("insert", "delete"):
            kind = Insert if frame.event == "insert" else Delete
            return kind(convert(data["row"]), position, data.get("transition", ""), data.get("index"), **_origin(data))
        if frame.event == "update":
            old, new = convert(data["old"]), convert(data["new"])
            return Update(old, new, position, data.get("index"), data.get("old_index"), **_origin(data))
        if frame.event == "ready":
            before = self._ready  # it came before the connection was lost
            self._position = position
            self._ready, self._owner = True, self._session
            self._started = self._fresh = False
            return None if before else Ready(position)
        if frame.event == "progress":
            return Progress(position)
        if frame.event == "reset":
            return None if self._fresh and not self._started else self._reset(data["reason"])  # one is enough
        if frame.event == "error":
            raise KalamError(data["error"], 0)
        return None

    def _reset(self, reason: str) -> Reset:
        """Start over with initial rows, also after another lost connection."""
        self._position = ""
        self._started = self._ready = False
        self._fresh = True
        return Reset(reason)


def _origin(data: dict[str, Any]) -> dict[str, Any]:
    if "partition" not in data:
        return {}
    return {"partition": data["partition"], "offset": data["offset"], "timestamp": instant(data["timestamp"])}
