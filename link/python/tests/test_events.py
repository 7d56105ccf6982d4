import threading
from collections.abc import Callable
from decimal import Decimal

import pytest

from kalam_link import Client, Effect, Insert, KalamError, Row
from kalam_link.order import is_ordered


def test_event_streams(root: Client, table: Callable[[str], str]) -> None:
    columns = '"a""b" TEXT, "order" BIGINT, data JSON, b BLOB, PRIMARY KEY ("a""b", "order")'
    name = table(f"({columns}) WITH (type = 'events')")
    events = root.event_table(name, stream_column='a"b', version_column="order")
    data = [{"n": 2**63 - 1}, "12", [1, "a"]]
    assert events.append("s", ({"data": d} for d in data), expected_version=0) == 3
    assert events.append("s", [{}, {"b": b"\x00\xff"}]) == 5
    with pytest.raises(KalamError) as caught:
        events.append("s", {}, expected_version=3)
    assert caught.value.conflict
    assert caught.value.conflict.current_version == 5
    assert [e["data"] for e in events.read("s", limit=3)] == data
    assert [e["b"] for e in events.read("s", from_version=4)] == [None, b"\x00\xff"]
    assert [e["order"] for e in events.read("s", from_version=3, backward=True, limit=2)] == [3, 2]
    live = root.subscribe(f"SELECT * FROM {name}", from_position="offset:1")
    for version in (2, 3, 4):
        assert next(e.row["order"] for e in live if isinstance(e, Insert)) == version


def test_worker_commits_an_effect_once(root: Client, table: Callable[[str], str]) -> None:
    name = table("(id BIGINT PRIMARY KEY)")
    queue = f"{name}_q"
    root.exec(f"CREATE QUEUE {queue} WITH (lease = '1 hour') AS SELECT id FROM {name} WHERE id = 0")
    root.table(name).insert({"id": 0})
    stop = threading.Event()
    errors: list[Exception] = []

    def handle(job: Row) -> Effect:
        n = job["_attempts"]
        if n == 1:
            raise ValueError("handler")
        if n == 2:
            assert root.query(f"SELECT _error FROM {queue}").rows == [{"_error": "ValueError: handler"}]
        if n == 3:
            root.exec(f"UPDATE {queue} SET _due = now(); TAKE 1 FROM {queue}; UPDATE {queue} SET _due = now()")
        if n == 5:
            stop.set()
        return Effect(f"INSERT INTO {name} VALUES ($1) -- comment", [0 if n == 2 else n])

    root.work(queue, handle, stop=stop, retry_delay=0.001, on_error=errors.append)
    assert [getattr(e, "code", str(e)) for e in errors] == ["handler", "duplicate_key", "version_conflict"]
    assert root.query(f"SELECT id FROM {name} WHERE id > 0 UNION ALL SELECT id FROM {queue}").rows == [{"id": 5}]
    with pytest.raises(KalamError, match="unknown_table"):
        root.work("nowhere", handle)


@pytest.mark.parametrize(("delay", "lasting"), [("1 hour", 0), ("1 hour", 2), ("100 milliseconds", 2)])
def test_postponed_job_remains(root: Client, table: Callable[[str], str], delay: str, lasting: int) -> None:
    name = table("(id BIGINT PRIMARY KEY)")
    queue, stop = f"{name}_q", threading.Event()
    root.exec(f"CREATE QUEUE {queue} WITH (lease = '1 second') AS SELECT id FROM {name}")
    root.table(name).insert({"id": 0})

    def handle(_: Row) -> None:
        stop.set()
        root.exec(f"UPDATE {queue} SET _due = now() + INTERVAL '{delay}'")
        threading.Event().wait(lasting)

    root.work(queue, handle, stop=stop, on_error=lambda _: None)
    assert root.query(f"SELECT id FROM {queue}").rows == [{"id": 0}]


def test_extended_job_is_acknowledged(root: Client, table: Callable[[str], str]) -> None:
    name = table("(id BIGINT PRIMARY KEY)")
    queue, stop = f"{name}_q", threading.Event()
    root.exec(f"CREATE QUEUE {queue} WITH (lease = '500 milliseconds') AS SELECT id FROM {name}")
    root.table(name).insert({"id": 0})

    def handle(_: Row) -> None:
        stop.set()
        root.exec(f"UPDATE {queue} SET _due = now() + INTERVAL '3 seconds'")
        times = set()
        with root.live(f"SELECT _due FROM {queue}") as renewed:
            for snapshot in renewed:
                times |= {row["_due"] for row in snapshot.rows}
                if len(times) > 3:
                    return

    root.work(queue, handle, stop=stop)
    assert root.query(f"SELECT id FROM {queue}").rows == []


def test_worker_renews_its_lease(root: Client, table: Callable[[str], str]) -> None:
    name = table("(id BIGINT PRIMARY KEY)")
    queue, stop = f"{name}_q", threading.Event()
    root.exec(f"CREATE QUEUE {queue} WITH (lease = '500 milliseconds') AS SELECT id FROM {name} WHERE id = 0")
    root.table(name).insert({"id": 0})

    def handle(job: Row) -> Effect:
        stop.set()
        with root.live(f"SELECT id FROM {queue} WHERE _due > $1", [job["_due"]]) as renewed:
            next(snapshot for snapshot in renewed if snapshot.rows)
        root.exec(f"UPDATE {queue} SET _due = now() + INTERVAL '1 hour'")
        return Effect(f"INSERT INTO {name} VALUES (1)")

    root.work(queue, handle, stop=stop)
    assert root.query(f"SELECT id FROM {name} WHERE id > 0 UNION ALL SELECT id FROM {queue}").rows == [{"id": 1}]


def test_take_does_not_delay_writes() -> None:
    assert not is_ordered('/* c */ TAKE 1 FROM "update;x";')
    assert is_ordered("TAKE 1 FROM q; DELETE FROM t")


def test_binary_event_stream(root: Client, table: Callable[[str], str]) -> None:
    columns = "stream BLOB, version BIGINT, l BLOB[], j JSON[], PRIMARY KEY (stream, version)"
    name = table(f"({columns}) WITH (type = 'events')")
    lists = {"l": [b"\xff", None], "j": ["1", {"a": 1}]}
    root.event_table(name).append(b"\xff\0", lists)
    assert root.event_table(name).read(b"\xff\0") == [{"stream": b"\xff\0", "version": 1, **lists}]


def test_append_keeps_all_digits(root: Client, table: Callable[[str], str]) -> None:
    columns = "stream TEXT, version BIGINT, d DECIMAL(38,10)[], n BIGINT[], PRIMARY KEY (stream, version)"
    events = root.event_table(table(f"({columns}) WITH (type = 'events')"))
    events.append("s", {"d": ["1.10", 1234567.89, 1e25], "n": [2**53 + 1, 1e18]})
    (event,) = events.read("s")
    assert event["d"] == [Decimal("1.1"), Decimal("1234567.89"), 10**25]
    assert event["n"] == [2**53 + 1, 10**18]
    assert events.read(True) == []
    streams = [7, "007", 2**127 + 1, 2**127 + 2]
    assert [events.append(stream, {}) for stream in streams] == [1, 1, 1, 1]
    assert [e["stream"] for stream in streams for e in events.read(stream)] == list(map(str, streams))
    with pytest.raises(TypeError):
        events.append(b"s", {})


def test_append_converts_like_a_row_write(root: Client, table: Callable[[str], str]) -> None:
    columns = "stream INT, version BIGINT, d DOUBLE, PRIMARY KEY (stream, version)"
    name = table(f"({columns}) WITH (type = 'events')")
    events = root.event_table(name)
    assert events.append(2, [{"d": -0.0}] * 1500) == 1500
    assert root.query(f"SELECT d::TEXT AS d FROM {name} LIMIT 1")[0]["d"] == "-0.0"
    with pytest.raises(KalamError):
        events.append(1.5, {})
