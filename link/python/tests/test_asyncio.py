"""What is specific to AsyncClient. The other files test it like Client."""

import asyncio
import contextlib
import inspect
import signal
import subprocess
import sys
from collections.abc import AsyncIterator
from typing import Any
from unittest import mock

import pytest
from conftest import MakeTable, gateway, on_loop, sync_only

import kalam_link
from kalam_link import AsyncClient, Event, Initial, Insert, KalamError, Ready, Row

pytestmark = sync_only


@contextlib.asynccontextmanager
async def silent_server() -> AsyncIterator[tuple[AsyncClient, asyncio.Queue[asyncio.StreamReader]]]:
    """Return a client and its requests. The server runs on this loop, so a blocking call hangs."""
    requests: asyncio.Queue[asyncio.StreamReader] = asyncio.Queue()

    async def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writers.callback(writer.close)
        await reader.read(1)
        requests.put_nowait(reader)

    async with await asyncio.start_server(accept, "127.0.0.1", 0) as server:
        with contextlib.ExitStack() as writers:
            yield AsyncClient(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}", timeout=600), requests


async def time_out(task: asyncio.Future[Any]) -> None:
    with pytest.raises(asyncio.TimeoutError):
        await asyncio.wait_for(task, 0.001)


async def next_of(kind: type, events: AsyncIterator[Event]) -> Any:
    while not isinstance(event := await anext(events), kind):
        pass
    return event


@pytest.mark.parametrize("name", ["Client", "Table", "EventTable", "Subscription", "LiveRows", "Writer"])
def test_both_clients_have_the_same_methods(name: str) -> None:
    def methods(name: str) -> dict[str, object]:
        return {
            key: [(p.name, p.kind, p.default) for p in inspect.signature(method).parameters.values()]
            for key, method in inspect.getmembers(getattr(kalam_link, name), inspect.isfunction)
            if (key[0] != "_" and key != "submit") or (key == "__init__" and name.endswith("Client"))
        }

    assert methods(f"Async{name}") == methods(name)


@on_loop
async def test_a_timeout_closes_the_connection(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kalam_link.transport.SILENCE", 600)
    monkeypatch.setattr("kalam_link.asyncsubscription._LINGER", 0.01)
    async with silent_server() as (client, requests):
        for call in (
            client.query("SELECT 1"),
            client.table("t").insert({}),
            client.event_table("t").append("s", {}),
            client.work("q", lambda _: None),
            anext(aiter(client.subscribe("FROM t"))),
        ):
            task = asyncio.ensure_future(call)
            request = await requests.get()
            await time_out(task)
            await request.read()
        async with client.live("FROM t") as live:
            request = await requests.get()
            await time_out(asyncio.create_task(live.wait()))
        await request.read()
        assert requests.empty()


@on_loop
async def test_stalled_calls_do_not_starve_those_of_another_kind() -> None:
    async with silent_server() as (client, requests):
        calls: list[asyncio.Task[Any]] = []
        for sql, sent in ("TAKE 1 FROM q", 40), ("DELETE FROM t", 1), ("SELECT 1", 32):
            calls += [asyncio.create_task(client.query(sql)) for _ in range(40)]
            for _ in range(sent):
                await (await requests.get()).readuntil(sql.encode())
        await time_out(asyncio.gather(*calls))


@on_loop
async def test_writes_keep_their_order_and_cancelled_ones_are_not_sent(table: MakeTable) -> None:
    name, failed = table("(id INT PRIMARY KEY) WITH (partitions = 1)"), asyncio.Event()

    async def on_retry(_: Exception) -> None:
        failed.set()

    client = AsyncClient(gateway(name, "down"), patience=180, on_retry=on_retry)
    rows, row, writes = client.table(name), {}, []
    for row["id"] in range(50):
        writes.append(asyncio.create_task(rows.insert(row)))
    await failed.wait()
    with pytest.raises(TypeError):
        await asyncio.gather(*map(time_out, writes[1::2]), rows.insert({"id": object()}))
    gateway(name, "up")
    await asyncio.gather(*writes[::2])
    await asyncio.gather(*(client.exec(f"INSERT INTO {name} VALUES ({n})") for n in range(50, 100, 2)))
    assert [r["id"] for r in await client.query(f"SELECT id FROM {name} ORDER BY _offset")] == list(range(0, 100, 2))
    late = asyncio.create_task(rows.insert({"id": 1}))
    client.set_token(None)
    with pytest.raises(KalamError, match="user_changed"):
        await late


@on_loop
async def test_an_event_that_arrives_with_the_cancellation_is_not_lost(url: str, table: MakeTable) -> None:
    name, client = table("(id INT PRIMARY KEY)"), AsyncClient(url, patience=180)
    await client.table(name).insert({"id": 1})
    async with client.subscribe(f"SELECT * FROM {name}") as live:
        events = aiter(live)
        await next_of(Initial, events)
        read = asyncio.ensure_future(anext(events))
        await asyncio.sleep(0)
        live._reader.submit(lambda: None).result()  # blocks the loop until the thread has read Ready
        read.cancel()
        await asyncio.wait([read])
        assert (read.cancelled(), live.position) == (True, "")
        assert await anext(events) == Ready(live.position)
        await time_out(asyncio.create_task(next_of(Insert, events)))
        await client.table(name).insert({"id": 2})
        assert (await next_of(Insert, events)).row == {"id": 2}


@on_loop
async def test_leaving_a_loop_ends_the_query_on_the_server(url: str, table: MakeTable) -> None:
    name, client = table("(id INT PRIMARY KEY)"), AsyncClient(url, patience=180)
    connected = f"SELECT id FROM system.subscriptions WHERE connected AND id LIKE '%{name}%'"
    live = client.subscribe(f"SELECT * FROM {name}", name=name)
    async for _ in live:
        assert await client.query(connected)
        break
    while await client.query(connected):
        await asyncio.sleep(0.01)


@on_loop
async def test_cancellation_reaches_handlers_and_token_functions(url: str, table: MakeTable) -> None:
    name, client, running = table("(id INT PRIMARY KEY)"), AsyncClient(url, patience=180), asyncio.Event()
    await client.exec(f"CREATE QUEUE {name}_q AS SELECT id FROM {name}; INSERT INTO {name} VALUES (1)")

    async def hang(*_: Row) -> Any:
        running.set()
        try:
            await asyncio.Future()
        finally:
            await client.query("SELECT 1")
            running.clear()

    for call in (
        client.work(f"{name}_q", hang),
        AsyncClient(url, token=hang).query("SELECT 1"),
        anext(aiter(AsyncClient(url, token=hang).subscribe("FROM t"))),
    ):
        task = asyncio.ensure_future(call)
        await running.wait()
        await time_out(task)
        assert not running.is_set()


@on_loop
async def test_hundreds_of_concurrent_calls_and_live_queries(url: str, table: MakeTable) -> None:
    name = table("(id INT PRIMARY KEY)")
    async with AsyncClient(url, patience=180, ordered=False) as client:
        loops = [aiter(client.subscribe(f"SELECT * FROM {name} WHERE id = $1", [n])) for n in range(200)]
        await asyncio.gather(*(next_of(Ready, events) for events in loops))
        inserts = asyncio.gather(*(next_of(Insert, events) for events in loops))
        rows = [{"id": n} for n in range(200)]
        await asyncio.gather(*map(client.table(name).insert, rows))
        assert await asyncio.gather(*map(client.table(name).read, range(200))) == rows
        assert [event.row for event in await inserts] == rows


@on_loop
async def test_a_task_is_bound_to_the_user_of_a_worker_only_while_that_runs(url: str, table: MakeTable) -> None:
    name, client = table("(id INT PRIMARY KEY)"), AsyncClient(url, patience=180)
    await client.exec(f"CREATE QUEUE {name}_q AS SELECT id FROM {name}; INSERT INTO {name} VALUES (1)")
    ended, tasks = asyncio.Event(), []

    async def background() -> Event:
        await ended.wait()
        await client.query("SELECT 1")
        return await anext(aiter(client.subscribe(f"SELECT * FROM {name}")))

    async def handle(_: Row) -> None:
        client.set_token(None)
        with pytest.raises(KalamError, match="user_changed"):
            await anext(aiter(client.subscribe(f"SELECT * FROM {name}")))
        tasks.append(asyncio.create_task(background()))

    with pytest.raises(KalamError, match="user_changed"):
        await client.work(f"{name}_q", handle)
    ended.set()
    assert isinstance(await tasks[0], Initial)


@on_loop
async def test_initial_rows_continue_after_cancelled_reads(
    url: str, table: MakeTable, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kalam_link.asyncsubscription._LINGER", 600)
    name, client = table("(id INT PRIMARY KEY)"), AsyncClient(url, patience=180)
    await client.exec(f"INSERT INTO {name} FROM range(20)")
    async with client.subscribe(f"SELECT * FROM {name}") as live:
        seen = []
        while isinstance(event := await anext(events := aiter(live)), Initial):
            seen.append(event.row["id"])
            read = asyncio.ensure_future(anext(events))
            await asyncio.sleep(0)
            read.cancel()
            await asyncio.wait([read])
        assert (sorted(seen), type(event)) == (list(range(20)), Ready)


@on_loop
async def test_a_subscription_has_one_reader_and_close_ends_all_live_queries() -> None:
    async with silent_server() as (client, requests), client.live("FROM t") as live:
        events = aiter(client.subscribe("FROM t"))
        read = asyncio.ensure_future(anext(events, None))
        connections = [await requests.get(), await requests.get()]
        with pytest.raises(RuntimeError, match="already reading"):
            await anext(events)
        await client.close()
        assert (await read, [snapshot async for snapshot in live]) == (None, [])
        for connection in connections:
            await connection.read()


@on_loop
async def test_a_cancelled_sign_out_leaves_the_client_anonymous(url: str) -> None:
    client = AsyncClient(url, patience=180)
    asyncio.create_task(client.sign_out()).cancel()
    with pytest.raises(KalamError, match=r"unauthorized|forbidden"):
        await client.exec("CREATE SCHEMA signed_out")


@on_loop
async def test_the_methods_of_a_mock_can_be_awaited() -> None:
    client = mock.create_autospec(AsyncClient, instance=True)
    await client.query("SELECT 1")
    await client.sign_out()


_PROGRAM = """
import asyncio, signal, sys, threading, kalam_link

async def main(url, name):
    async with kalam_link.AsyncClient(url) as client, client.live(f"SELECT * FROM {name}"):
        await client.exec(f"CREATE QUEUE {name}_q AS SELECT id FROM {name}")
        stuck = kalam_link.AsyncClient(url, token=threading.Event().wait)
        tasks = [asyncio.create_task(call) for call in (client.work(f"{name}_q", print), stuck.query("SELECT 1"))]
        async for event in client.subscribe(f"SELECT * FROM {name}"):
            print(event, flush=True)

signal.signal(signal.SIGINT, signal.default_int_handler)
try:
    asyncio.run(main(*sys.argv[1:]))
except KeyboardInterrupt:
    sys.exit(130)
"""


def test_ctrl_c_ends_a_program_without_warnings(url: str, table: MakeTable) -> None:
    command = [sys.executable, "-c", _PROGRAM, url, table("(id INT PRIMARY KEY)")]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout
            assert process.stdout.readline().startswith("Ready")
            process.send_signal(signal.SIGINT)
            assert (process.communicate(timeout=120)[1], process.returncode) == ("", 130)
        finally:
            process.kill()


@on_loop
async def test_cancellation_rolls_back(url: str, table: MakeTable) -> None:
    insert = f"SET lock_timeout = '20s'; INSERT INTO {table('(id INT PRIMARY KEY)')} VALUES (1)"
    locked = asyncio.Event()

    async def hold() -> None:
        async with client.transaction() as tx:
            await tx.exec(insert)
            locked.set()
            await tx.query("SELECT sum(range) FROM range(1e15::BIGINT)")

    async with AsyncClient(url) as client:
        task = asyncio.create_task(hold())
        await locked.wait()
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        await client.exec(insert)
