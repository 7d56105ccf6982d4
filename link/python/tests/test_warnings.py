"""The warnings of live queries, without a server."""

import contextlib
import queue
import types
from collections.abc import Iterator

import pytest
from conftest import sync_only

from kalam_link import Client
from kalam_link.connections import Frame

pytestmark = sync_only

COLUMNS = [{"name": "id", "type": "INTEGER"}]
SUBSCRIBED = Frame("subscribed", "", {"id": "q", "query": 0, "columns": COLUMNS, "warnings": ["copying"]})
CLEARED = Frame("warnings", "", {"query": 0, "warnings": []})


@contextlib.contextmanager
def played(monkeypatch: pytest.MonkeyPatch, *first: Frame) -> Iterator[tuple[Client, queue.Queue[Frame | None]]]:
    """Return a client whose live query receives the frames of a queue."""
    frames = queue.Queue[Frame | None]()
    for frame in first:
        frames.put(frame)
    client, stream = Client("http://played"), types.SimpleNamespace(frames=lambda: iter(frames.get, None))
    monkeypatch.setattr(client._transport, "stream", lambda *_: contextlib.nullcontext(stream))
    try:
        yield client, frames
    finally:
        frames.put(None)


def test_a_subscription_has_the_current_warnings(monkeypatch: pytest.MonkeyPatch) -> None:
    frames = SUBSCRIBED, Frame("ready", "1:1", {}), CLEARED, Frame("progress", "1:2", {})
    with played(monkeypatch, *frames) as (client, _), client.subscribe("SELECT id FROM t") as live:
        assert [live.warnings for _ in zip(range(2), live, strict=False)] == [("copying",), ()]


def test_live_rows_show_warnings_without_a_new_state(monkeypatch: pytest.MonkeyPatch) -> None:
    consistent = Frame("consistent", "", {"position": "1:1", "queries": ["1:1"]})
    with played(monkeypatch, SUBSCRIBED, consistent) as (client, frames), client.live("SELECT id FROM t") as live:
        assert live.wait().warnings == ("copying",)
        frames.put(CLEARED)
        assert next(snapshot for snapshot in live if not snapshot.warnings).status == "live"
