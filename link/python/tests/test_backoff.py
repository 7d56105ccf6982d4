"""The pauses between retries, in virtual time and without a server."""

import contextlib
import threading
import types
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from conftest import sync_only

from kalam_link import Client, KalamError
from kalam_link.retry import pause
from kalam_link.session import Session
from kalam_link.transport import Request

pytestmark = sync_only

OVERLOADED = {"code": "overloaded", "retry_after": 1}
SUBSCRIBED = {"id": "q", "query": 0, "columns": [{"name": "id", "type": "INTEGER"}]}
ATTEMPTS = 100


class Clock:
    """Replaces the time of the client. Pauses take no real time."""

    def __init__(self) -> None:
        self.now = 1.0
        self.attempts: list[float] = []

    def monotonic(self) -> float:
        return self.now

    def sleep(self, seconds: float, _: object = None) -> None:
        self.now += seconds

    def attempt(self) -> None:
        """Record an attempt, and refuse the last one for good."""
        self.attempts.append(self.now)
        if len(self.attempts) == ATTEMPTS:
            raise KalamError({"code": "enough"}, 400)

    def pauses(self, lasts: float = 0) -> list[float]:
        return [round(b - a - lasts, 6) for a, b in zip(self.attempts, self.attempts[1:], strict=False)]


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    clock = Clock()
    for module in "liveset", "order", "reconnect", "retry", "transport":
        monkeypatch.setattr(f"kalam_link.{module}.time", clock)
    monkeypatch.setattr(Session, "sleep", clock.sleep)
    return clock


def played(monkeypatch: pytest.MonkeyPatch, answer: Callable[..., object], patience: float = 3600) -> Client:
    client = Client("http://played", patience=patience, on_retry=lambda _: None)
    monkeypatch.setattr(client._transport, "attempt", answer)
    monkeypatch.setattr(client._transport, "stream", answer)
    return client


def assert_range(pauses: list[float], least: float, most: float) -> None:
    """Check that no pause is below least, and that the longest is near most."""
    assert min(pauses) >= least
    assert 0.75 * most <= max(pauses) <= most


def frame(event: str, data: dict[str, Any], position: str = "") -> object:
    return types.SimpleNamespace(event=event, data=data, id=position)


@pytest.mark.parametrize(
    ("asked", "n", "spread"), [(0, 0, 0.1), (0, 3, 0.8), (1, 0, 1), (1, 2, 4), (1, 2000, 10), (3600, 30, 10)]
)
def test_a_pause_spreads_and_grows_from_the_asked_time(asked: float, n: int, spread: float) -> None:
    pauses = [pause(n, KalamError({"code": "overloaded", "retry_after": asked}, 0)) - asked for _ in range(1000)]
    assert_range(pauses, 0, spread)
    assert min(pauses) < spread / 10


CALLS: dict[str, Callable[[Client], object]] = {
    "rows": lambda client: client.table("t").insert({}),
    "statement": lambda client: client.exec("DELETE FROM t"),
    "query": lambda client: client.query("SELECT 1"),
    "read": lambda client: client.table("t").read(1),
    "worker": lambda client: client.work("q", lambda _: None),
    "live query": lambda client: list(client.subscribe("SELECT * FROM t")),
}


@pytest.mark.parametrize("call", CALLS)
@pytest.mark.parametrize(
    ("error", "status"),
    [(OVERLOADED, 503), ({"code": "overloaded"}, 503), ({"code": "rate_limited", "retry_after": 1}, 429)],
)
def test_every_request_backs_off(
    monkeypatch: pytest.MonkeyPatch, clock: Clock, call: str, error: dict[str, Any], status: int
) -> None:
    def refuse(*_: object) -> None:
        clock.attempt()
        raise KalamError(error, status)

    with pytest.raises(KalamError, match="enough"):
        CALLS[call](played(monkeypatch, refuse))
    assert_range(clock.pauses(), 1, 11)


def test_a_write_without_a_key_is_not_repeated(monkeypatch: pytest.MonkeyPatch, clock: Clock) -> None:
    def refuse(_: Request) -> None:
        clock.attempt()
        raise KalamError(OVERLOADED, 503)

    with pytest.raises(KalamError, match="overloaded"):
        played(monkeypatch, refuse).exec("DELETE FROM t", idempotency_key="")
    assert len(clock.attempts) == 1


@pytest.mark.parametrize(("called", "sent"), [(0.5, False), (9.5, True)])
def test_a_pause_outlasts_the_write_that_gives_up(
    monkeypatch: pytest.MonkeyPatch, clock: Clock, called: float, sent: bool
) -> None:
    """The first write gives up after 10 s. The second is sent only if it outlasts the pause."""
    keys: list[str] = []

    def refuse(request: Request) -> None:
        keys.append(request.key)
        clock.attempt()
        if len(keys) == 2:
            turn = client._transport.session.writes.enter()
            turn.called, clock.now = clock.attempts[0] + called, clock.attempts[0] + 10
            monkeypatch.setattr(client._transport.session.writes, "enter", lambda: turn)
            clock.attempts[-1] = clock.now
        raise KalamError(OVERLOADED, 503)

    client = played(monkeypatch, refuse, patience=10)
    for key in "ab":
        with pytest.raises(KalamError, match="overloaded"):
            client.exec("DELETE FROM t", idempotency_key=key)
    assert ("b" in keys) == sent
    assert min(clock.pauses()) >= 1


@pytest.mark.parametrize(
    ("lasts", "end", "least", "most"),
    [(0, None, 0, 10), (0, OVERLOADED, 1, 11), (20, None, 0, 0.1), (20, OVERLOADED, 1, 2)],
)
def test_the_pauses_start_over_only_after_a_connection_has_lasted(
    monkeypatch: pytest.MonkeyPatch, clock: Clock, lasts: float, end: dict[str, Any] | None, least: float, most: float
) -> None:
    def frames() -> Iterator[object]:
        yield from (frame("subscribed", SUBSCRIBED), frame("ready", {}, "1:1"), frame("progress", {}, "1:2"))
        clock.now += lasts
        if end:
            yield frame("error", {"error": end})

    def accept(*_: object) -> object:
        clock.attempt()
        return contextlib.nullcontext(types.SimpleNamespace(frames=frames))

    with pytest.raises(KalamError, match="enough"):
        list(played(monkeypatch, accept).subscribe("SELECT * FROM t"))
    assert_range(clock.pauses(lasts), least, most)


@pytest.mark.parametrize(("lasts", "want"), [(0, [0, 1, 2, 3]), (20, [0, 0, 0, 0])])
def test_so_do_those_of_a_query_of_live_rows(
    monkeypatch: pytest.MonkeyPatch, clock: Clock, lasts: float, want: list[int]
) -> None:
    failures: list[int] = []
    enough = threading.Event()

    def frames() -> Iterator[object]:
        yield from (frame("subscribed", SUBSCRIBED), frame("consistent", {"position": "1:1", "queries": ["1:1"]}))
        clock.now += lasts
        yield frame("ended", {"query": 0, "error": OVERLOADED})

    def record(n: int, _: Exception) -> float:
        failures.append(n)
        if len(failures) == len(want):
            enough.set()
        return 0

    monkeypatch.setattr("kalam_link.liveset.pause", record)
    client = played(monkeypatch, lambda *_: contextlib.nullcontext(types.SimpleNamespace(frames=frames)))
    with client.live("SELECT * FROM t"):
        enough.wait()
    assert failures[: len(want)] == want
