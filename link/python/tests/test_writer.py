"""Writers."""

import asyncio
import contextlib
import random
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection, HTTPMessage
from typing import Any

import pytest
from conftest import MakeTable, Rig, Send, Tap, gateway, on_loop, sync_only, token_of, unreliable

from kalam_link import AsyncClient, Client, KalamError, Writer, WriterError
from kalam_link.connections import Reply

TOKENS = "(stream TEXT, version BIGINT, n INT CHECK (n >= 0), PRIMARY KEY (stream, version)) WITH (type = 'events')"
NEVER = 3600  # a linger that no test outlasts


@pytest.fixture
def name(table: MakeTable) -> str:
    return table(TOKENS)


@pytest.fixture
def client(url: str, root: Client) -> Client:
    return Client(url, patience=180, on_retry=lambda _: None)


def append(writer: Writer, numbers: Iterable[int]) -> Writer:
    for n in numbers:
        writer.append({"n": n})
    return writer


def stored(client: Client, name: str, stream: str = "s") -> list[int]:
    return [row["n"] for row in client.event_table(name).read(stream)]


def stop(call: Callable[[], object]) -> tuple[int, int, str]:
    with pytest.raises(WriterError) as raised:
        call()
    error = raised.value
    assert error.__cause__ is error.cause
    assert f"rows stored: {error.stored}" in str(error)
    return error.stored, error.uncertain, getattr(error.cause, "code", type(error.cause).__name__)


@pytest.mark.parametrize(
    "definition",
    ["(n INT PRIMARY KEY)", "(n INT PRIMARY KEY) WITH (type = 'user')", "(n INT) WITH (type = 'stream')"],
)
def test_rows_are_copied_and_travel_together(url: str, table: MakeTable, definition: str) -> None:
    name, row, client = table(definition), {}, Client(url, read_own_writes=True)
    tap = Tap(client)
    with client.table(name).writer(linger=NEVER) as writer:
        for row["n"] in range(50):
            writer.append(row)
    assert (tap.sizes(), writer.stored, str(client._transport.seen)) == ([50], 50, writer.position)
    assert [r["n"] for r in client.query(f"SELECT n FROM {name} ORDER BY n")] == list(range(50))
    writer.abort()
    writer.close()
    with pytest.raises(ValueError, match="closed"):
        writer.append(row)


def test_writers_share_requests(client: Client, name: str) -> None:
    (tap := Tap(client)).hold_first()
    writers = [append(client.event_table(name).writer("first", linger=0.001), [0])]
    tap.arrived.wait()
    writers += [append(client.event_table(name).writer(n, linger=0), range(7)) for n in range(200)]
    tap.release.set()
    for writer in writers:
        writer.close()
    assert tap.sizes() == [1, 1000, 400]
    assert stored(client, name, "142") == list(range(7))  # it is in both batches


def test_a_batch_of_large_rows_stays_atomic(client: Client, table: MakeTable) -> None:
    tap, name = Tap(client), table("(text TEXT) WITH (type = 'stream')")
    with client.table(name).writer(linger=NEVER, buffer_size=1 << 30) as writer:
        for size in 100, 100, 100, 1500, 1:
            writer.append({"text": "x" * (size << 10)})
    assert (tap.sizes(), writer.stored) == ([2, 1, 1, 1], 5)


@pytest.mark.parametrize("bad", [0, 3, 6])
def test_a_refused_row_stops_only_its_writer(client: Client, name: str, bad: int) -> None:
    tap, events = Tap(client), client.event_table(name)
    writer, other = events.writer("s", linger=NEVER), events.writer("other", linger=NEVER)
    for n in range(7):
        append(other, [n])
        append(writer, [-1 if n == bad else n])
    for call in writer.flush, lambda: append(writer, [8]), writer.close:
        assert stop(call) == (bad, 0, "check_violation")
    other.close()
    assert (stored(client, name), stored(client, name, "other")) == (list(range(bad)), list(range(7)))
    assert len(tap.requests) <= 8


def test_an_expected_version_excludes_other_writers(client: Client, name: str) -> None:
    events = client.event_table(name)
    writer = events.writer("s", expected_version=0, linger=NEVER)
    writer.append({"n": 0, "Stream": "ignored", "version": 9})
    append(writer, [1]).flush()
    events.append("s", {"n": 100})
    assert stop(append(writer, [2, 3]).close) == (2, 0, "version_conflict")  # 3 has the next version
    assert stored(client, name) == [0, 1, 100]


def test_invalid_input_does_not_stop_a_writer(client: Client, name: str) -> None:
    options: Any
    for options in {"linger": -1}, {"linger": float("nan")}, {"buffer_size": 0}:
        with pytest.raises(ValueError, match="linger"):
            client.table(name).writer(**options)
    with client.event_table(name).writer("s", expected_version=0) as writer:
        for row in None, [{"n": 1}], {"n": object()}, {"n": "\ud800"}:
            with pytest.raises((TypeError, UnicodeError)):
                writer.append(row)
        append(writer, [1])
    assert stored(client, name) == [1]


def test_append_waits_while_the_buffer_is_full(client: Client, name: str) -> None:
    (tap := Tap(client)).hold_first()
    writer = client.event_table(name).writer("s", linger=NEVER, buffer_size=2 * len('{"n":0,"stream":"s"}'))
    with ThreadPoolExecutor(1) as pool:
        appending = pool.submit(append, writer, range(5))
        tap.arrived.wait()  # a full buffer does not linger
        assert not appending.done()
        tap.release.set()
        appending.result().close()
    assert (tap.sizes(), stored(client, name)) == ([2, 2, 1], list(range(5)))


@pytest.mark.parametrize("code", ["aborted", "user_changed"])
def test_unsent_rows_are_discarded(client: Client, name: str, code: str) -> None:
    (tap := Tap(client)).hold_first()
    writer = append(client.event_table(name).writer("s", linger=0), [0])
    tap.arrived.wait()
    append(writer, [1, 2])
    writer.abort() if code == "aborted" else client.set_token(None)
    tap.release.set()
    assert stop(writer.close) == (0, 1 if code == "aborted" else 0, code)  # abort does not await the outcome
    append(client.event_table(name).writer("s"), [7]).close()
    assert stored(client, name) == [7]


@pytest.mark.parametrize(("failure", "kept"), [(ZeroDivisionError, [0]), (KeyboardInterrupt, [])])
def test_a_failed_block_keeps_its_rows_unless_interrupted(
    client: Client, name: str, failure: type[BaseException], kept: list[int]
) -> None:
    def fail() -> None:
        with client.event_table(name).writer("s", linger=NEVER) as writer:
            append(writer, [0])
            raise failure

    with pytest.raises(failure):
        fail()
    client.close()
    assert stored(client, name) == kept


def test_closing_the_client_stores_the_rows_and_logs_a_refusal(
    client: Client, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    append(client.event_table(name).writer("s", linger=NEVER), [0, 1, -1])
    client.close()
    assert stored(client, name) == [0, 1]
    assert "(rows stored: 2): check_violation" in caplog.text


def test_retries_store_each_row_once(client: Client, name: str) -> None:
    Tap(client).around = unreliable
    writer = append(client.event_table(name).writer("s", linger=NEVER), [0, 1, 2, -1, 4])
    assert stop(writer.close) == (3, 0, "check_violation")
    assert stored(client, name) == [0, 1, 2]


def test_an_outage_leaves_the_last_batch_uncertain(name: str) -> None:
    client = Client(gateway(name, "up"), patience=0)
    writer = append(client.event_table(name).writer("s", linger=NEVER), [0])
    writer.flush()
    gateway(name, "down")
    assert stop(append(writer, [1, 2]).close)[:2] == (1, 2)


@pytest.fixture
def refusing() -> Iterator[str]:
    """Return an address that refuses connections."""
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{unused.getsockname()[1]}"


def test_an_outage_stops_all_waiting_writers(refusing: str) -> None:
    client = Client(refusing, patience=0)
    (tap := Tap(client)).hold_first()
    first = append(client.event_table("t").writer("first", linger=0), [0])
    tap.arrived.wait()
    second = append(client.event_table("t").writer("second", linger=0), [0])
    tap.release.set()
    assert stop(first.close) == stop(second.close) == (0, 0, "ConnectionRefusedError")
    assert tap.sizes() == [1]


def test_closing_the_client_sends_to_all_tables_at_once(client: Client, table: MakeTable) -> None:
    both = threading.Barrier(2, timeout=180)

    def around(_: int, send: Send) -> Reply:
        both.wait()
        return send()

    writers = [append(client.event_table(table(TOKENS)).writer("s", linger=NEVER), [0]) for _ in range(2)]
    Tap(client).around = around
    client.close()
    assert [writer.stored for writer in writers] == [1, 1]


@pytest.mark.parametrize("tokens", [[], ["expired"]])
def test_rows_without_a_token_are_not_uncertain(url: str, tokens: list[str]) -> None:
    client = Client(url, token=tokens.copy().pop, patience=0)
    writer = client.event_table("t").writer("s", linger=NEVER)

    def refuse(connection: HTTPConnection, *_: object) -> Reply:
        connection.close()
        return Reply(401, HTTPMessage(), b"")

    vars(client._transport._connections)["exchange"] = refuse
    assert stop(append(writer, [0]).close) == (0, 0, "IndexError")


def test_a_late_attempt_of_a_refused_batch_is_not_duplicated(client: Client, root: Client, table: MakeTable) -> None:
    name = table(TOKENS.replace("CHECK (n >= 0)", "UNIQUE"))
    root.event_table(name).append("obstacle", {"n": 1})
    attempts: list[Send] = []

    def around(n: int, send: Send) -> Reply:
        attempts.append(send)
        if n == 0:
            raise ConnectionResetError
        if n == 2:
            root.exec(f"DELETE FROM {name} WHERE stream = 'obstacle'")
            attempts[0]()
        return send()

    Tap(client).around = around
    first, second = (client.event_table(name).writer(stream, linger=NEVER) for stream in "st")
    first.append({})
    append(second, [1])
    assert stop(first.close) == stop(second.close) == (0, 1, "idempotency_mismatch")
    assert len(stored(root, name)) == 1


def test_writers_outlast_crashes_and_cut_connections(request: pytest.FixtureRequest) -> None:
    rig = Rig("pywriter" + request.node.callspec.id)
    client = Client(rig.url, patience=180, on_retry=lambda _: None)
    client.exec(f"CREATE TABLE tokens {TOKENS}")
    rig.do("cut?bytes=20000&seed=1")
    writers = [client.event_table("tokens").writer(n, linger=0, buffer_size=200) for n in range(5)]
    for n in range(200):
        for writer in writers:
            append(writer, [n])
        if n % 100 == 50:
            rig.do("kill")
            rig.do("start")
    for n, writer in enumerate(writers):
        writer.close()
        assert stored(client, "tokens", str(n)) == list(range(200))
    rig.do("kill")


_PROGRAM = """
import os, sys, kalam_link

events = kalam_link.Client(sys.argv[1]).event_table(sys.argv[2])
writer = events.writer("s", linger=3600)
writer.append({"n": 1})
if os.fork() == 0:
    try:
        writer.append({"n": 2})
    except RuntimeError:
        events.writer("child", linger=3600).append({"n": 3})
else:
    os.wait()
"""


@sync_only
def test_each_process_stores_its_own_rows_at_exit(url: str, root: Client, name: str) -> None:
    subprocess.run([sys.executable, "-c", _PROGRAM, url, name], check=True, timeout=180)
    assert (stored(root, name), stored(root, name, "child")) == ([1], [3])


_ASYNC_PROGRAM = """
import asyncio, sys, kalam_link

async def token():
    await asyncio.sleep(0)
    return sys.argv[3]

async def main():
    client = kalam_link.AsyncClient(sys.argv[1], token=token, patience=3600)
    await client.event_table(sys.argv[2]).writer("s", linger=3600).append({"n": 1})

loop = asyncio.new_event_loop()
"""


@sync_only
@pytest.mark.parametrize(
    ("run", "kept"),
    [
        ("asyncio.run(main())", [1]),
        ("loop.run_until_complete(main())", []),
        ("loop.run_until_complete(main()); loop.close()", []),
    ],
)
def test_an_async_token_function_at_exit(url: str, root: Client, name: str, run: str, kept: list[int]) -> None:
    root.exec(f"GRANT INSERT ON {name} TO authenticated")
    command = [sys.executable, "-c", _ASYNC_PROGRAM + run, url, name, token_of(root, "ann")]
    log = subprocess.run(command, check=True, timeout=180, capture_output=True, text=True).stderr
    assert stored(root, name) == kept
    assert (log == "") if kept else ("(rows stored: 0): an async token function" in log)


@sync_only
@on_loop
async def test_cancellation_aborts_only_close(url: str, root: Client, name: str) -> None:
    root.exec(f"GRANT INSERT ON {name} TO authenticated")
    threads = []

    async def token() -> str:
        threads.append(threading.current_thread())
        return token_of(root, "ann")

    async def cancel(call: Any) -> None:
        task = asyncio.create_task(call)
        await asyncio.sleep(0)
        await asyncio.to_thread(tap.arrived.wait)
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task

    client = AsyncClient(url, token=token)
    (tap := Tap(client)).hold_first()
    kept, aborted = (client.event_table(name).writer(stream, buffer_size=1) for stream in "st")
    await cancel(kept.append({"n": 1}))
    await cancel(kept.flush())
    await cancel(aborted.append({"n": 2}))
    await cancel(aborted.close())
    tap.release.set()
    await client.close()
    assert (stored(root, name), stored(root, name, "t"), threads) == ([1], [], [threading.current_thread()])
    with pytest.raises(WriterError) as raised:
        await aborted.flush()
    assert isinstance(raised.value.cause, KalamError)


def test_only_the_first_refusal_for_a_missing_table_is_bisected(client: Client) -> None:
    tap = Tap(client)
    writers = [append(client.event_table("missing").writer(n, linger=NEVER), [0, 1]) for n in range(4)]
    assert [stop(writer.close) for writer in writers] == [(0, 0, "unknown_table")] * 4
    assert tap.sizes() == [8, 4, 2, 1, 1, 1, 1]


@pytest.mark.parametrize(
    ("status", "code"), [(401, "unauthorized"), (500, "internal"), (429, "rate_limited"), (403, "http_status")]
)
def test_a_batch_that_may_be_stored_is_not_sent_in_parts(url: str, name: str, status: int, code: str) -> None:
    def refuse(_: int, send: Send) -> Reply:
        send()
        raise KalamError({"code": code}, status)

    client = Client(url, patience=0)
    (tap := Tap(client)).around = refuse
    writer = append(client.event_table(name).writer("s", linger=NEVER), [0, 1])
    assert (stop(writer.close), tap.sizes()) == ((0, 2, code), [2])


def test_a_batch_that_is_too_large_for_a_proxy_is_split(client: Client, name: str) -> None:
    def limit(n: int, send: Send) -> Reply:
        if tap.sizes()[n] > 2:
            raise KalamError({"code": "http_status"}, 413)
        return send()

    (tap := Tap(client)).around = limit
    append(client.event_table(name).writer("s", linger=NEVER), range(7)).close()
    assert stored(client, name) == list(range(7))


def test_a_retry_after_a_rename_counts_as_stored(client: Client, root: Client, name: str) -> None:
    def around(n: int, send: Send) -> Reply:
        reply = send()
        if n == 0:
            root.exec(f"ALTER TABLE {name} RENAME TO {name}_old")
            raise ConnectionResetError
        return reply

    (tap := Tap(client)).around = around
    writer = append(client.event_table(name).writer("s", linger=NEVER), [0, 1])
    writer.close()
    assert (writer.stored, tap.sizes(), stored(root, f"{name}_old")) == (2, [2, 2], [0, 1])


def test_a_policy_stops_only_the_writer_that_violates_it(url: str, root: Client, name: str) -> None:
    root.exec(f"GRANT INSERT ON {name} TO authenticated; CREATE POLICY own ON {name} USING (stream = current_user)")
    events = Client(url, token=token_of(root, "ann")).event_table(name)
    foreign, own = (append(events.writer(stream, linger=NEVER), [0, 1]) for stream in ("bob", "ann"))
    own.close()
    assert stop(foreign.close)[:2] == (0, 0)
    assert (stored(root, name, "ann"), stored(root, name, "bob")) == ([0, 1], [])


def test_flush_confirms_an_optimistic_change(client: Client, table: MakeTable) -> None:
    name = table("(n INT PRIMARY KEY)")
    with client.live(f"SELECT n FROM {name}") as live, client.table(name).writer(linger=NEVER) as writer:
        live.wait()
        with live.optimistic(lambda rows: [*rows, {"n": 1, "pending": True}]):
            append(writer, [1]).flush()
        confirmed = next(snapshot.rows for snapshot in live if all("pending" not in row for row in snapshot.rows))
    assert confirmed == [{"n": 1}]


def test_threads_can_share_a_writer(client: Client, name: str) -> None:
    writer = client.event_table(name).writer("s", expected_version=0, buffer_size=300)
    with writer, ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda first: append(writer, range(first, 200, 4)), range(4)))
    assert sorted(stored(client, name), key=lambda n: n % 4) == sorted(range(200), key=lambda n: n % 4)


def test_each_stream_is_the_prefix_that_its_writer_reports(client: Client, name: str) -> None:
    choices, faults = random.Random(1), random.Random(2)
    Tap(client).around = lambda _, send: unreliable(faults.choice([0, 1, 2, 2, 2, 2, 2, 2]), send)
    writers = [client.event_table(name).writer(n, buffer_size=150) for n in range(20)]
    given: list[list[int]] = [[] for _ in writers]
    for _ in range(500):
        i, action = choices.randrange(len(writers)), choices.randrange(100)
        given[i].append(-1 if action < 3 else len(given[i]))
        with contextlib.suppress(WriterError):
            writers[i].abort() if action == 0 else append(writers[i], given[i][-1:])
    for i, (writer, numbers) in enumerate(zip(writers, given, strict=True)):
        if -1 in numbers:
            least, uncertain, code = stop(writer.close)
            assert code == "aborted" or (least, uncertain, code) == (numbers.index(-1), 0, "check_violation")
        else:
            writer.close()
            least, uncertain = len(numbers), 0
        got = stored(client, name, str(i))
        assert least <= len(got) <= least + uncertain
        assert got == numbers[: len(got)]
