"""Live results as lists of rows."""

import asyncio
import contextlib
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from typing import Any
from unittest import mock

import pytest
from conftest import MakeTable, gateway, sync_only, token_of

from kalam_link import Client, Column, Initial, KalamError, LiveRows, Row, Snapshot
from kalam_link.pendingwrites import PendingWrites, State


def until(live: LiveRows, condition: Callable[[Snapshot], object]) -> Snapshot:
    return next(snapshot for snapshot in live if condition(snapshot))


def ids(snapshot: Snapshot) -> str:
    return ",".join(str(row["id"]) for row in snapshot.rows)


def test_results_never_show_half_a_transaction(root: Client, table: MakeTable) -> None:
    a, b = table("(id INT PRIMARY KEY, n DECIMAL(4,1))"), table("(id INT PRIMARY KEY, n INT)")
    root.exec(f"INSERT INTO {a} VALUES (0, 0), (1, 0), (2, 0); INSERT INTO {b} FROM {a}")
    client = Client(gateway(a, "up"), on_retry=lambda _: None)
    sql = f"BEGIN; UPDATE {a} SET n = n + 1 WHERE id <> $1; UPDATE {b} SET n = n + 2 WHERE id = $1; COMMIT"

    def total() -> object:
        (same,) = {sum(row["n"] for row in s.rows) for s in client.snapshots(plain, summed, ordered)}
        return same

    with (
        ThreadPoolExecutor(1) as pool,
        client.live(f"SELECT n FROM {a}") as plain,  # has equal rows
        client.live(f"SELECT sum(n) AS n FROM {b}") as summed,
        client.live(f"SELECT n FROM {b} ORDER BY n LIMIT 5") as ordered,
    ):
        assert [len(live.wait().rows) for live in (plain, summed, ordered)] == [3, 1, 3]
        pool.map(lambda i: root.exec(sql, [i % 3]), range(15))
        until(plain, lambda _: total() == 30)
        gateway(a, "down")
        lost = until(plain, lambda s: s.status == "reconnecting")
        assert (lost.rows, bool(lost.error)) == ([{"n": Decimal(10)}] * 3, True)
        next(writes := pool.map(lambda i: root.exec(sql, [i % 3]), range(15)))
        gateway(a, "up")
        until(plain, lambda _: total() == 60)
        list(writes)
        assert plain.snapshot == Snapshot([{"n": 20}] * 3, [Column("n", "DECIMAL(4,1)")], "live")


def test_optimistic_writes_appear_once(
    url: str, root: Client, table: MakeTable, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kalam_link.liveset._CONFIRM_WITHIN", 600)
    monkeypatch.setattr("kalam_link.liveset._FINISH_WITHIN", 600)
    name = table("(id INT PRIMARY KEY)")
    rows, live = root.table(name), root.live(f"SELECT id FROM {name} WHERE id < $1", [10])
    seen: list[str] = []

    def add(rows: list[Row]) -> list[Row]:
        return [*rows, {"id": "new"}]

    with live:
        live.wait()
        with live._result.changed.calling(lambda: seen.append(ids(live.snapshot))):
            with live.optimistic(add):
                rows.insert({"id": 1})
                while not live._result.lists()[0].rows:  # the event overtakes the end of the block
                    time.sleep(0.001)
                rows.insert({"id": 2})
            until(live, lambda s: ids(s) == "1,2")
            with pytest.raises(KalamError, match="duplicate_key"), live.optimistic(add):
                rows.insert({"id": 1})
            assert seen == ["new", "1,2", "1,2,new", "1,2"]
    monkeypatch.setattr("kalam_link.liveset._CONFIRM_WITHIN", 0.01)
    client = Client(url, patience=180)
    with client.live(f"SELECT id FROM {name} WHERE id = 3") as live:
        live.wait()
        for writer, key, expected in (client, 10, ""), (root, 3, "3"):  # no event, and no position
            with live.optimistic(add):
                writer.table(name).insert({"id": key})
            assert ids(until(live, lambda s: ids(s) != "new")) == expected


def test_a_join_pages_confirms_writes_and_resumes(root: Client, table: MakeTable) -> None:
    posts, people = table("(id INT PRIMARY KEY, author INT)"), table("(id INT PRIMARY KEY, name TEXT)")
    root.exec(f"INSERT INTO {posts} SELECT range, 7 FROM range(5); INSERT INTO {people} VALUES (7, 'a')")
    client = Client(gateway(posts, "up"), on_retry=lambda _: None)
    source = f"FROM {posts} p JOIN {people} a ON a.id = p.author"
    with (
        client.live(f"SELECT p.id, a.id, a.name {source} ORDER BY p.id DESC", page_size=2, reverse=True) as paged,
        client.live(f"SELECT json_object('name', name) AS author {source}") as repeated,
    ):
        assert (ids(paged.wait()), len(repeated.wait().rows)) == ("3,4", 5)
        paged.load_more()
        with paged.optimistic(lambda rows: [*rows, {"id": "new"}]):
            assert ids(paged.snapshot) == "1,2,3,4,new"
            client.table(posts).insert({"id": 5, "author": 7})
        assert ids(until(paged, lambda s: "5" in ids(s))) == "2,3,4,5"
        for name, also in ("b", ""), ("c", f"ALTER TABLE {people} ADD age INT"):  # a difference, and a reset
            gateway(posts, "down")
            until(paged, lambda s: s.status == "reconnecting")
            root.exec(f"DELETE FROM {posts} WHERE id < 4; UPDATE {people} SET name = '{name}'; {also}")
            gateway(posts, "up")
            assert paged.wait().rows == [{"id": i, "id_1": 7, "name": name} for i in (4, 5)]
            assert repeated.wait().rows == [{"author": {"name": name}}] * 2


def test_paging_backward_keeps_earlier_pages_current(root: Client, table: MakeTable) -> None:
    name = table("(id INT PRIMARY KEY)")
    root.exec(f"INSERT INTO {name} FROM range(5)")
    with root.live(
        f"SELECT id FROM {name} ORDER BY id DESC; /* it's */ -- newest first", page_size=2, reverse=True
    ) as live:
        assert (ids(live.wait()), live.snapshot.has_more) == ("3,4", True)
        first = next(slow := iter(live))
        live.load_more()
        assert ids(live.snapshot) == "1,2,3,4"
        root.table(name).delete({"id": 1})
        until(live, lambda s: not s.has_more)
        live.load_more()
        assert (ids(first), ids(next(slow))) == ("3,4", "0,2,3,4")
        with ThreadPoolExecutor(1) as pool:
            rest = pool.submit(list, slow)
            live.close()
            assert rest.result() == []


def test_a_failure_affects_one_result_and_a_new_user_starts_over(url: str, root: Client, table: MakeTable) -> None:
    name, client = table("(id INT) WITH (type = 'stream', partitions = 1)"), Client(url)
    with client.live(f"SELECT id FROM {name}", last_rows=2) as good, client.live("SELECT * FROM nowhere") as bad:
        with pytest.raises(KalamError, match="unknown_table"):
            bad.wait()
        assert (bad.snapshot.status, good.wait().rows) == ("error", [])
        root.table(name).insert({"id": n} for n in (1, 2, 1, 3))
        until(good, lambda s: ids(s) == "1,3")
        client.set_token(lambda: token_of(root, "stranger"))
        assert good.snapshot.rows == []
        with pytest.raises(KalamError, match=r"forbidden|unknown_table"):
            good.wait()
        client.set_token(None)
        assert ids(good.wait()) == "1,3"


def test_a_query_that_fails_temporarily_is_retried(url: str, table: MakeTable) -> None:
    client = Client(url, read_own_writes=True)
    client._transport.seen.add("1:99999999")
    with client.live(f"SELECT * FROM {table('(id INT PRIMARY KEY)')}") as live:
        assert live.wait().error is None
    assert not str(client._transport.seen)


def test_a_result_advances_while_others_come_and_go(
    root: Client, table: MakeTable, monkeypatch: pytest.MonkeyPatch
) -> None:
    sql, stream = f"SELECT * FROM {table('(id INT PRIMARY KEY)')}", root._transport.stream
    requests: list[object] = []

    def interfere(*args: Any) -> Any:
        requests.append(args)
        assert len(requests) == 1 or live.snapshot.status == "live"
        with root.live(sql) if len(requests) == 1 else contextlib.nullcontext():
            return stream(*args)

    monkeypatch.setattr("kalam_link.liveset._ANSWER_WITHIN", 600)
    monkeypatch.setattr(root._transport, "stream", interfere)
    with root.live(sql) as live:
        live.wait()


def test_a_rollback_restores_nested_values(root: Client, table: MakeTable) -> None:
    def tag(rows: list[Row]) -> list[Row]:
        rows[0]["tags"].append("b")
        return rows

    name, row = table("(id INT PRIMARY KEY, tags TEXT[])"), {"id": 1, "tags": ["a"]}
    root.table(name).insert(row)
    with root.live(f"SELECT * FROM {name}") as live:
        live.wait()
        with contextlib.suppress(KalamError), live.optimistic(tag):
            assert live.snapshot.rows[0]["tags"] == ["a", "b"]
            root.table(name).insert(row)
        assert live.snapshot.rows == [row]


def test_load_more_fails_at_the_limit_of_live_queries(root: Client, table: MakeTable) -> None:
    name = table("(id INT PRIMARY KEY)")
    root.exec(f"INSERT INTO {name} FROM range(3)")
    with root.live(f"SELECT id FROM {name} ORDER BY id", page_size=1) as live:
        live.wait()
        with live._set.lock:  # the server may reject either query at the limit, so inject the event
            loaded = live._extend()
            live._set._ended(live._result.lists()[1], KalamError({"code": "rate_limited"}, 0))
        with pytest.raises(KalamError, match="rate_limited"):
            loaded()
        live.load_more()
        assert ids(live.snapshot) == "0,1"


def test_misuse_of_a_live_result_is_reported(url: str, root: Client) -> None:
    options: dict[str, Any]
    for options in {"page_size": 0}, {"page_size": 1}, {"last_rows": "1"}, {"params": ["\ud800"]}:
        with pytest.raises((TypeError, ValueError)):
            root.live("FROM t LIMIT 5", **options)
    with pytest.raises(ValueError, match="positive"):
        root.live("FROM t", last_rows=0)
    with pytest.raises(RuntimeError, match="with statement"):
        root.live("FROM t").wait()
    with pytest.raises(ValueError, match="another client"):
        Client(url).snapshots(root.live("FROM t"))


@sync_only
def test_repeated_foreign_and_unfinished_optimistic_writes(
    url: str, root: Client, table: MakeTable, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kalam_link.liveset._CONFIRM_WITHIN", 600)
    name, stream = table("(id INT PRIMARY KEY)"), mock.Mock(wraps=root._transport.stream)
    monkeypatch.setattr(root._transport, "stream", stream)

    async def insert() -> None:
        await root.submit(root.table(name).insert, {"id": 1}, idempotency_key=name)

    asyncio.run(insert())
    with root.live(f"SELECT id FROM {name} ORDER BY id LIMIT 5") as live:
        live.wait()
        with live.optimistic(lambda _: []):
            asyncio.run(insert())
        assert (ids(live.snapshot), stream.call_count) == ("1", 1)
        with live.optimistic(lambda _: []):
            Client(url).table(name).insert({"id": 2})
        assert (ids(until(live, ids)), stream.call_args.args[2]["at_least"]) == ("1,2", "latest")
        monkeypatch.setattr("kalam_link.liveset._FINISH_WITHIN", 0.01)
        with live.optimistic(lambda _: []):
            root.table(name).insert({"id": 3})
            until(live, lambda s: ids(s) == "1,2,3")


@sync_only
def test_a_token_that_expires_during_its_renewal_is_reported(url: str, root: Client, table: MakeTable) -> None:
    name, release = table("(id INT PRIMARY KEY)"), threading.Event()
    root.exec(f"GRANT SUBSCRIBE ON {name} TO authenticated")

    def token() -> str:
        if live.snapshot.status != "loading":
            release.wait()
        return token_of(root, "guest", 3600 if release.is_set() else 2)

    live = Client(url, token=token, timeout=600, patience=180).live(f"SELECT id FROM {name}")
    with live:
        assert "expired" in str(until(live, lambda s: s.status == "reconnecting").error)
        release.set()
        live.wait()


def test_negative_zero_keeps_its_sign(root: Client, table: MakeTable) -> None:
    name, row = table("(id INT PRIMARY KEY, x DOUBLE, xs REAL[])"), {"id": 0, "x": -0.0, "xs": [0.0, -0.0]}
    root.table(name).insert(row)
    with root.live(f"SELECT * FROM {name}") as live:
        assert repr([root.table(name).read(0), *root.query(f"FROM {name}"), *live.wait().rows]) == repr([row] * 3)


_FORK = """
import os, sys, kalam_link

client, sql, statuses = kalam_link.Client(sys.argv[1]), f"SELECT * FROM {sys.argv[2]}", set()
with client.live(sql) as live:
    live.wait()
    with live._result.changed.calling(lambda: statuses.add(live.snapshot.status)):
        if not os.fork():
            print(live.snapshot.status)
            live.close()
            client.set_token(None)
            with live:
                print(live.wait().status, flush=True)
            os._exit(0)
        os.wait()
        client.table(sys.argv[2]).insert({"id": 1})
        any(snapshot.rows for snapshot in live)
        print(*statuses)
"""


@sync_only
def test_a_forked_process_neither_uses_nor_ends_the_results_of_its_parent(url: str, table: MakeTable) -> None:
    command = [sys.executable, "-c", _FORK, url, table("(id INT PRIMARY KEY)")]
    assert subprocess.check_output(command, text=True, timeout=120).split() == ["error", "live", "live"]


def test_a_finished_block_delays_a_partial_state_only_until_it_is_withdrawn() -> None:
    writes, state = PendingWrites(), State("1:5", [], {})
    write = writes.begin()
    write.positions += ["1:4", "1:6"]
    writes.offer(state)
    writes.finish(write, failed=False)
    assert writes.take() is None
    writes.unblock()
    assert writes.take() is state


@sync_only
def test_an_overtaken_iterator_repeats_no_event(root: Client, table: MakeTable) -> None:
    with root.subscribe(f"SELECT * FROM {table('(id INT PRIMARY KEY)')}") as subscription:
        next(kept := iter(subscription))
        next(iter(subscription))
        with pytest.raises(RuntimeError, match="later loop"):
            next(kept)


def test_a_result_recovers_when_its_view_is_created_again(root: Client, table: MakeTable) -> None:
    name = table("(id INT PRIMARY KEY)")
    create = f"CREATE MATERIALIZED VIEW {name}_v AS SELECT id FROM {name}"
    root.exec(f"INSERT INTO {name} VALUES (1), (2); {create}")
    with root.live(f"SELECT id FROM {name}_v") as live:
        until(live, lambda s: len(s.rows) == 2)
        root.exec(f"DROP MATERIALIZED VIEW {name}_v CASCADE")
        assert until(live, lambda s: s.status == "error").rows == []
        root.exec(f"{create} WHERE id = 2")
        assert ids(until(live, ids)) == "2"


@sync_only
def test_optimistic_changes_outlast_an_upload(
    url: str, root: Client, table: MakeTable, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kalam_link.liveset._FINISH_WITHIN", 0.01)
    name, release, queued = table("(id INT PRIMARY KEY, body TEXT)"), threading.Event(), threading.Semaphore(0)
    attempt, order = root._transport.attempt, root._transport.session.writes
    wait = order.wait

    def announce(*args: Any) -> float | None:
        queued.release()
        return wait(*args)

    def write(key: int, body: str) -> None:
        with live.optimistic(lambda rows: [*rows, {"id": -key}]):
            root.table(name).insert({"id": key, "body": body})

    monkeypatch.setattr(root._transport, "attempt", lambda request: release.wait() and attempt(request))
    monkeypatch.setattr(order, "enter", order.enter_line)
    monkeypatch.setattr(order, "wait", announce)
    with root.live(f"SELECT id FROM {name} ORDER BY id LIMIT 9") as live, ThreadPoolExecutor(2) as pool:
        live.wait()
        for row in (2, "x" * 100_000), (3, ""):
            pool.submit(write, *row)
            queued.acquire()
        Client(url).table(name).insert({"id": 1})
        during = until(live, lambda s: {"id": 1} in s.rows)
        release.set()
        assert ids(during) == "1,-2,-3"
        until(live, lambda s: ids(s) == "1,2,3")


def test_a_result_recovers_after_its_user_has_had_no_grant(
    root: Client, table: MakeTable, monkeypatch: pytest.MonkeyPatch
) -> None:
    name, stream = table("(id INT PRIMARY KEY)"), root._transport.stream

    def refuse(*_: object) -> None:
        monkeypatch.setattr(root._transport, "stream", stream)
        raise KalamError({"code": "forbidden", "message": ""}, 403)

    with root.live(f"SELECT id FROM {name}") as live:
        live.wait()
        monkeypatch.setattr(root._transport, "stream", refuse)
        root.exec(f"DROP TABLE {name} CASCADE; CREATE TABLE {name} (id INT PRIMARY KEY); INSERT INTO {name} VALUES (1)")
        assert ids(until(live, ids)) == "1"


def test_the_dialect_decides_how_integers_divide(root: Client, table: MakeTable) -> None:
    name = table("(n INT PRIMARY KEY)")
    root.table(name).insert([{"n": 7}])
    sql = f"SELECT n / 2 AS id FROM {name}"
    with root.live(sql) as native, root.live(sql, dialect="postgres") as postgres:
        assert (ids(native.wait()), ids(postgres.wait())) == ("3.5", "3")
    with root.subscribe(sql, dialect="postgres") as events:
        assert next(iter(events)) == Initial({"id": 3})
