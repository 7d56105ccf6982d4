"""Concurrent writes that share a request."""

import asyncio
import functools
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from http.client import HTTPMessage
from typing import Any

import pytest
from conftest import MakeTable, Send, Tap, on_loop, sync_only, unreliable

from kalam_link import AsyncClient, Client, KalamError
from kalam_link.connections import Reply
from kalam_link.scope import check_cancelled, on_cancel

LOG = "(n INT CHECK (n >= 0)) WITH (type = 'stream', partitions = 1)"


class Line:
    """A client whose first write is held until others have queued up behind it."""

    def __init__(self, client: Client, name: str, pool: ThreadPoolExecutor) -> None:
        self.client, self.name, self.tap, self._pool = client, name, Tap(client), pool

    def inserts(self, *numbers: int, **options: Any) -> list[Callable[[], object]]:
        return [functools.partial(self.client.table(self.name).insert, {"n": n}, **options) for n in numbers]

    def run(
        self, writes: list[Callable[[], object]], around: Callable[[int, Send], Reply] = lambda _, send: send()
    ) -> list[Any]:
        """Insert 0 and then make the writes. Return their results, or the codes of their errors."""
        self.tap.hold_first(around)
        futures: list[Future[object]] = []
        for write in self.inserts(0) + writes:
            futures.append(self._pool.submit(write))
            self.tap.arrived.wait()
            while not is_queued(self.tap, len(futures)):
                time.sleep(0.001)
        self.tap.release.set()
        return [getattr(future.exception(), "code", None) or future.result() for future in futures[1:]]

    def stored(self) -> list[int]:
        return [row["n"] for row in self.client.query(f"SELECT n FROM {self.name} ORDER BY _offset")]


def is_queued(tap: Tap, count: int) -> bool:
    """Report whether all writes after the first wait for their turn."""
    turns = list(tap.transport.session.writes._turns)
    return len(turns) == count and all(turn.ready._cond._waiters for turn in turns[1:])


@pytest.fixture
def line(url: str, root: Client, table: MakeTable) -> Iterator[Line]:
    with ThreadPoolExecutor(20) as pool:
        yield Line(Client(url, combine=True, patience=180, on_retry=lambda _: None), table(LOG), pool)


def test_each_write_gets_its_own_result(line: Line, table: MakeTable) -> None:
    events = line.client.event_table(
        table("(stream TEXT, version BIGINT, PRIMARY KEY (stream, version)) WITH (type = 'events')")
    )
    statement = functools.partial(line.client.query, f"INSERT INTO {line.name} VALUES ($1), (3)", [2])
    row, rows, *versions = line.run([*line.inserts(1), statement, *[lambda: events.append("s", [{}, {}])] * 2])
    assert (row.row_count, rows.row_count, versions) == (1, 2, [2, 4])
    assert (line.tap.sizes(), line.stored()) == ([1, 4], [0, 1, 2, 3])


def test_a_refusal_concerns_only_its_write(line: Line) -> None:
    results = line.run(line.inserts(-1, 1, 2, -1, 3, 4))
    assert [getattr(r, "row_count", r) for r in results] == ["check_violation", 1, 1, "check_violation", 1, 1]
    assert (line.tap.sizes(), line.stored()) == ([1, 6, 5, 2], [0, 1, 2, 3, 4])


def test_writes_that_cannot_share_keep_their_place(line: Line) -> None:
    returning = functools.partial(line.client.query, f"INSERT INTO {line.name} VALUES (6) RETURNING n")
    line.run([*line.inserts(1, 2), *line.inserts(3, idempotency_key=""), *line.inserts(4, 5), returning])
    assert (line.tap.sizes(), line.stored()) == ([1, 2, 1, 2], list(range(7)))


@pytest.mark.parametrize("shift", range(3))
def test_retries_keep_the_order_and_apply_each_write_once(line: Line, shift: int) -> None:
    line.run(line.inserts(1, 2, 3, 4), lambda n, send: unreliable(n + shift, send) if n else send())
    assert (line.tap.sizes()[1], line.stored()) == (4, [0, 1, 2, 3, 4])


@pytest.mark.parametrize(("status", "code"), [(503, "overloaded"), (401, "unauthorized")])
def test_a_write_is_repeated_alone_after_a_temporary_answer(line: Line, status: int, code: str) -> None:
    def around(n: int, send: Send) -> Reply:
        if n != 1:
            return send()
        answer = f'{{"status":{status},"body":{{"error":{{"code":"{code}","retry_after":0.001}}}}}}'
        return Reply(200, HTTPMessage(), f'{{"answers":[{answer}]}}'.encode())

    line.run(line.inserts(1, 2, 3), around)
    assert (line.tap.sizes(), line.stored()) == ([1, 3, 1, 2], [0, 1, 2, 3])


def test_an_older_server_is_asked_only_once(line: Line) -> None:
    def around(n: int, send: Send) -> Reply:
        if line.tap.requests[n].path == "/v1/writes":
            raise KalamError({"code": "not_found"}, 404)
        return send()

    line.run(line.inserts(1, 2, 3), around)
    assert (line.tap.sizes(), line.stored()) == ([1, 3, 1, 1, 1], [0, 1, 2, 3])


def test_unordered_writes_cannot_be_combined() -> None:
    with pytest.raises(ValueError, match="ordered"):
        Client(combine=True, ordered=False)


@sync_only
@pytest.mark.parametrize(("options", "sizes"), [({"combine": True}, [1, 3, 2]), ({}, [1, 1, 1, 1])])
@on_loop
async def test_tasks_combine_only_on_request_and_outlast_a_cancelled_sender(
    url: str, table: MakeTable, options: dict[str, Any], sizes: list[int]
) -> None:
    name, client, loop = table(LOG), AsyncClient(url, **options), asyncio.get_running_loop()

    def around(n: int, send: Send) -> Reply:
        reply = send()
        if n == 1:
            cancelled = threading.Event()
            with on_cancel(cancelled.set):
                loop.call_soon_threadsafe(tasks[1].cancel)
                cancelled.wait(180)
            check_cancelled()
        return reply

    (tap := Tap(client)).hold_first(around)
    tasks = [asyncio.create_task(client.table(name).insert({"n": 0}))]
    await asyncio.to_thread(tap.arrived.wait)
    tasks += [asyncio.create_task(client.table(name).insert({"n": n})) for n in (1, 2, 3)]
    while not is_queued(tap, 4):
        await asyncio.sleep(0.001)
    tap.release.set()
    await asyncio.gather(*tasks[2:])
    assert (tasks[1].cancelled(), tap.sizes()) == (True, sizes)
    assert [row["n"] for row in await client.query(f"SELECT n FROM {name} ORDER BY _offset")] == [0, 1, 2, 3]


def test_shared_writes_keep_their_mode_and_atomicity(line: Line, table: MakeTable) -> None:
    name = table("(id INT PRIMARY KEY, a INT, b DOUBLE)")
    rows, too_many = line.client.table(name), [{"id": n % 1500 + 10} for n in range(1501)]
    results = line.run(
        [
            lambda: rows.insert([{"id": 1, "a": 1}, {"id": 2}]),
            lambda: rows.upsert({"id": 1, "a": 2}),
            lambda: rows.patch({"id": 1, "b": 0.5}),
            lambda: rows.delete({"id": 2}),
            lambda: rows.insert(too_many, atomic=True),
        ]
    )
    assert (line.tap.sizes(), results[-1]) == ([1, 5], "duplicate_key")
    assert line.client.query(f"FROM {name}").rows == [{"id": 1, "a": 2, "b": 0.5}]


def test_a_key_is_the_same_in_a_shared_request(line: Line, root: Client) -> None:
    first = root.table(line.name).insert({"n": 1}, idempotency_key=line.name)
    results = line.run([*line.inserts(1, idempotency_key=line.name), *line.inserts(2)])
    assert (results[0], line.tap.sizes(), line.stored()) == (first, [1, 2], [1, 0, 2])


def test_a_large_write_has_its_own_request(line: Line, table: MakeTable) -> None:
    large = functools.partial(line.client.table(table("(text TEXT)")).insert, {"text": "x" * (1 << 20)})
    line.run([*line.inserts(1, 2), large, *line.inserts(3, 4)])
    assert (line.tap.sizes(), line.stored()) == ([1, 2, 1, 2], [0, 1, 2, 3, 4])


def test_a_change_of_user_ends_all_shared_writes(line: Line) -> None:
    def around(n: int, send: Send) -> Reply:
        if n == 1:
            line.client.set_token(None)
        return send()

    assert line.run(line.inserts(1, 2, 3), around) == ["user_changed"] * 3
    assert line.stored() == [0]
