"""The client behind a failing network, and with changing users."""

import asyncio
import collections
import contextlib
import dataclasses
import functools
import io
import socket
import threading
import time
import types
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from typing import Any

import pytest
from conftest import MakeTable, gateway, sync_only, token_of

from kalam_link import Client, Event, Initial, Insert, KalamError, Progress, Table
from kalam_link.connections import Stream
from kalam_link.error import may_pass


def quiet(address: str, token: str | None = None, timeout: float = 10) -> Client:
    return Client(address, token=token, timeout=timeout, patience=180, on_retry=lambda _: None)


def queue(pool: ThreadPoolExecutor, client: Client, write: Callable[..., object], *args: object) -> Future[object]:
    """Start a write during an outage, and return when it is in line."""
    turns = client._transport.session.writes._turns
    before = len(turns)
    done = pool.submit(write, *args)
    while not done.done() and (len(turns) == before or not turns[-1].in_line):
        time.sleep(0.001)
    return done


def take(events: Iterator[Event], n: int) -> list[object]:
    """Return the next events other than Progress: the id of a row, else the type's name."""
    wanted = (e for e in events if not isinstance(e, Progress))
    return [e.row["id"] if isinstance(e := next(wanted), Initial) else type(e).__name__ for _ in range(n)]


def test_writes_keep_their_order_through_an_outage(table: MakeTable) -> None:
    name = table("(id BIGINT PRIMARY KEY) WITH (partitions = 1)")
    client = quiet(gateway(name, "down"))
    with ThreadPoolExecutor(12) as pool:
        writes = [
            queue(pool, client, client.table(name).insert, {"id": n})
            if n % 3
            else queue(pool, client, client.exec, f"INSERT INTO {name} VALUES ({n})")
            for n in range(12)
        ]
        gateway(name, "up")
        for write in writes:
            write.result()
    assert [row["id"] for row in client.query(f"SELECT id FROM {name} ORDER BY _offset")] == list(range(12))


def test_a_write_on_a_silent_connection_is_sent_again(table: MakeTable) -> None:
    name = table("(id BIGINT PRIMARY KEY, body TEXT)")
    client = quiet(gateway(name, "up"), timeout=0.3)
    client.table(name).insert({"id": 0, "body": "x" * 200_000})
    gateway(name, "mute")
    assert client.table(name).insert({"id": 1}).row_count == 1
    gateway(name, "mute")
    assert client.query(f"INSERT INTO {name} VALUES (2, '')").row_count == 1


def test_a_new_user_gets_neither_the_rows_nor_the_writes_of_the_former(root: Client, table: MakeTable) -> None:
    name = table("(id TEXT PRIMARY KEY)")
    root.exec(
        f"INSERT INTO {name} VALUES ('ann'), ('bob'); GRANT SELECT, INSERT, SUBSCRIBE ON {name} TO authenticated;"
        f"CREATE POLICY own ON {name} USING (id = current_user) WITH CHECK (true)"
    )
    refused, switched = threading.Event(), threading.Event()

    def hold(error: Exception) -> None:
        """Keep the next attempt from being on its way when the gateway is up again."""
        if isinstance(error, KalamError) and error.status == 502:
            refused.set()
            switched.wait(120)

    client = Client(gateway(name, "up"), token=token_of(root, "ann"), patience=180, on_retry=hold)
    with ThreadPoolExecutor(3) as pool, client.subscribe(f"SELECT * FROM {name}") as live:
        events = iter(live)
        assert take(events, 2) == ["ann", "Ready"]
        waiting = pool.submit(take, events, 3)
        client.set_token(lambda: token_of(root, "bob"))
        assert waiting.result() == ["Reset", "bob", "Ready"]
        gateway(name, "down")
        writes = [queue(pool, client, client.table(name).insert, {"id": key}) for key in "xy"]
        refused.wait()
        client.set_token(None)
        switched.set()
        assert take(events, 1) == ["Reset"]
        gateway(name, "up")
        for write in writes:
            with pytest.raises(KalamError, match="user_changed"):
                write.result()
        assert take(events, 3) == ["ann", "bob", "Ready"]  # the test server lets everybody in as root


def test_a_token_function_may_be_late_or_fail(url: str, root: Client, table: MakeTable) -> None:
    name = table("(id BIGINT PRIMARY KEY)")
    root.exec(f"GRANT SUBSCRIBE ON {name} TO authenticated")
    tokens = [token_of(root, "guest", 1)]
    retries: list[Exception] = []

    def token() -> str:
        if not retries:
            raise ValueError("not signed in yet")
        return tokens[-1]

    def on_retry(error: Exception) -> None:
        retries.append(error)
        if len(retries) == 3:
            tokens.append(token_of(root, "guest"))
            root.table(name).insert({"id": 1})

    for event in Client(url, token=token, on_retry=on_retry, patience=180).subscribe(f"SELECT * FROM {name}"):
        if isinstance(event, (Initial, Insert)):
            break
    assert [type(error) for error in retries[:3]] == [ValueError, KalamError, KalamError]
    with pytest.raises(KalamError, match="unauthorized"):
        Client(url, token=lambda: tokens[-1] + "x", on_retry=lambda error: pytest.fail(str(error))).query("SELECT 1")


def test_a_hung_token_function_blocks_only_its_own_thread(url: str, root: Client) -> None:
    valid = token_of(root, "guest")
    entered, release = threading.Event(), threading.Event()

    def token() -> str:
        if not entered.is_set():
            entered.set()
            release.wait()
        return valid

    client = Client(url, token=token, timeout=0.5, patience=180, on_retry=lambda _: None)
    with ThreadPoolExecutor(2) as pool:
        hung = pool.submit(client.query, "SELECT 1")
        try:
            entered.wait()
            assert list(pool.submit(client.query, "SELECT current_user AS u").result(120)) == [{"u": "guest"}]
        finally:
            release.set()
        hung.result()


@pytest.mark.parametrize("way_out", ["timeout", "set_token", "close"])
def test_a_live_query_outlasts_a_hung_token_function(url: str, root: Client, table: MakeTable, way_out: str) -> None:
    name = table("(id BIGINT PRIMARY KEY)")
    root.exec(f"GRANT SUBSCRIBE ON {name} TO authenticated")
    valid = token_of(root, "guest")
    entered, release = threading.Event(), threading.Event()

    def token() -> str:
        if not entered.is_set():
            entered.set()
            release.wait()
        return valid

    client = Client(url, token=token, timeout=0.5 if way_out == "timeout" else 600, on_retry=lambda _: None)
    with ThreadPoolExecutor(1) as pool, client.subscribe(f"SELECT * FROM {name}") as live:
        first = pool.submit(next, iter(live), None)
        try:
            entered.wait()
            if way_out == "set_token":
                client.set_token(valid)
            elif way_out == "close":
                live.close()
            assert (first.result(120) is None) == (way_out == "close")
        finally:
            release.set()


def test_a_token_of_another_type_is_refused(url: str) -> None:
    token: Any = b"secret"
    with pytest.raises(TypeError, match="not bytes"):
        Client(url, token=token)
    with pytest.raises(TypeError, match="not bytes"):
        Client(url).set_token(token)
    token = {}
    with pytest.raises(TypeError, match="not dict"):
        Client(url, token=token)
    with pytest.raises(TypeError, match="not dict"):
        Client(url).set_token(token)


def test_a_token_is_trimmed_and_never_shown(url: str, root: Client) -> None:
    token = token_of(root, "ann") + "\n"
    for client in Client(url, token=token), Client(url, token=lambda: token):
        with client:
            assert client.query("SELECT current_user AS u").rows == [{"u": "ann"}]
    with pytest.raises(ValueError, match="line break") as raised:
        Client(url, token="secret\nsecret")
    assert "secret" not in str(raised.value)
    with pytest.raises(ValueError, match="outside Latin-1"):
        Client(url, token="日")


def test_a_uuid_is_an_idempotency_key_and_an_empty_key_is_none(root: Client, table: MakeTable) -> None:
    name = table("(id INT PRIMARY KEY, n INT)")
    root.query(f"INSERT INTO {name} VALUES (1, 0)")
    key: Any = uuid.uuid4()
    for given in key, str(key):
        root.query(f"UPDATE {name} SET n = n + 1", idempotency_key=given)
    joined = f"UPDATE {name} SET n = n + 1 FROM (SELECT 7 AS x) AS g RETURNING n, g.x"
    assert root.query(joined, idempotency_key="").rows == [{"n": 2, "x": 7}]


def test_a_named_query_gets_the_rows_after_a_reset_and_can_be_replaced(
    url: str, root: Client, table: MakeTable
) -> None:
    name = table("(id BIGINT PRIMARY KEY)")
    root.exec(f"INSERT INTO {name} VALUES (1); GRANT SELECT, SUBSCRIBE ON {name} TO authenticated")
    client = quiet(url, token_of(root, "ann"))
    with client.subscribe(f"SELECT * FROM {name}", name=f"room:{name}") as live:
        events = iter(live)
        assert take(events, 2) == [1, "Ready"]
        live.acknowledge(live.position)
        client.set_token(lambda: token_of(root, "ann"))
        assert take(events, 2) == ["Reset", 1]
        assert take(events, 1) == ["Ready"]
    other = f"SELECT id FROM {name} WHERE id = 1"
    with pytest.raises(KalamError, match="duplicate_live_query"):
        take(iter(client.subscribe(other, name=f"room:{name}")), 1)
    with client.subscribe(other, name=f"room:{name}", replace=True) as live:
        assert take(iter(live), 2) == [1, "Ready"]


def test_a_live_query_outlasts_the_status_500_of_a_proxy(monkeypatch: pytest.MonkeyPatch, url: str) -> None:
    codes = ["http_status", "http_status", "internal"]

    def refuse(*_: object) -> None:
        raise KalamError({"code": codes.pop(0)}, 500)

    client = quiet(url)
    monkeypatch.setattr(client._transport, "stream", refuse)
    with pytest.raises(KalamError, match="internal"):
        take(iter(client.subscribe("SELECT * FROM t")), 1)


def test_rows_are_read_by_a_blob_key_and_not_by_none(root: Client, table: MakeTable) -> None:
    rows = root.table(table("(id BLOB PRIMARY KEY)"))
    keys = [b"abc", b"YWJj", b"\x00\xff", b""]
    rows.insert([{"id": key} for key in keys])
    assert [rows.read(key) for key in keys] == [{"id": key} for key in keys]
    assert rows.read("YWJj") == {"id": b"abc"}  # a text is base64, as in a write
    with pytest.raises(TypeError):
        rows.read(None)


def test_rows_are_read_by_keys_of_every_type(root: Client, table: MakeTable) -> None:
    moment = datetime(2026, 1, 31, 1, 2, 3, 4, timezone(timedelta(hours=2)))
    keys: dict[str, object] = {
        "BOOLEAN": False,
        "BIGINT": -(2**63),
        "DOUBLE": 1e21,
        "DECIMAL(20,2)": Decimal("1E+2"),
        "TEXT": "../%2F ü",
        "BLOB": b"\xff\xfe",
        "UUID": uuid.UUID(int=7),
        "DATE": date(2026, 1, 31),
        "TIME": moment.time(),
        "TIMESTAMP": moment.replace(tzinfo=None),
        "TIMESTAMPTZ": moment,
    }
    row = {f"c{n}": key for n, key in enumerate(keys.values())}
    columns = ", ".join(f"c{n} {sql_type}" for n, sql_type in enumerate(keys))
    rows = root.table(table(f"({columns}, PRIMARY KEY ({', '.join(row)}))"))
    rows.insert(row)
    assert rows.read(tuple(keys.values())) == row


@sync_only
def test_submitted_writes_keep_their_order_and_their_user(url: str, root: Client, table: MakeTable) -> None:
    name = table("(id INTEGER PRIMARY KEY, log TEXT)")
    client = Client(url, patience=180)

    async def append(n: int) -> None:
        await client.submit(client.query, f"UPDATE {name} SET log = log || $1", [f"{n} "])

    async def main() -> None:
        inserted = client.submit(client.table(name).insert, {"id": 1, "log": ""})
        await asyncio.gather(inserted, *map(append, range(30)))
        switched = threading.Event()
        held, removed = client.submit(switched.wait), client.submit(client.table(name).delete, {"id": 1})
        client.set_token(None)
        switched.set()
        await held
        with pytest.raises(KalamError, match="user_changed"):
            await removed

    asyncio.run(main())
    assert root.table(name).read(1) == {"id": 1, "log": "".join(f"{n} " for n in range(30))}


@pytest.mark.parametrize("after", [["Reset"], ["Reset", 1, 2, "Ready"]])
def test_a_former_position_does_not_move_the_next_users_query(
    url: str, root: Client, table: MakeTable, after: list[object]
) -> None:
    name = table("(id BIGINT PRIMARY KEY) WITH (partitions = 1)")
    root.exec(f"GRANT SELECT, SUBSCRIBE ON {name} TO authenticated")
    sql, bob, client = f"SELECT * FROM {name}", token_of(root, "bob"), quiet(url, token_of(root, "ann"))
    with quiet(url, bob).subscribe(sql, name=name) as live:
        assert take(iter(live), 1) == ["Ready"]
        live.acknowledge(live.position)
    with client.subscribe(sql, name=name) as live:
        events = iter(live)
        assert take(events, 1) == ["Ready"]
        root.table(name).insert({"id": 1})
        assert take(events, 1) == ["Insert"]
        former = live.position
        root.table(name).insert({"id": 2})
        client.set_token(bob)
        assert take(events, len(after)) == after
        with contextlib.nullcontext() if "Ready" in after else pytest.raises(KalamError, match="user_changed"):
            live.acknowledge(former)
    with quiet(url, bob).subscribe(sql, name=name) as live:
        want = after if "Ready" in after else ["Ready", "Insert", "Insert"]
        assert take(iter(live), len(want)) == want


def test_the_next_users_ready_is_acknowledged_after_a_reconnection(url: str, root: Client, table: MakeTable) -> None:
    name = table("(id BIGINT PRIMARY KEY)")
    root.exec(f"GRANT SELECT, SUBSCRIBE ON {name} TO authenticated")
    sql, bob, client = f"SELECT * FROM {name}", token_of(root, "bob"), quiet(url, token_of(root, "ann"))
    with quiet(url, bob).subscribe(sql, name=name) as live:
        assert take(iter(live), 1) == ["Ready"]
    with client.subscribe(sql, name=name) as live:
        events = iter(live)
        assert take(events, 1) == ["Ready"]
        root.table(name).insert({"id": 1})
        assert take(events, 1) == ["Insert"]
        client.set_token(bob)
        assert take(events, 3) == ["Reset", 1, "Ready"]
        ready = live.position
        for n in (2, 3):
            root.table(name).insert({"id": n})
            assert take(iter(live), 1) == ["Insert"]  # each loop has its own connection
        live.acknowledge(ready)
    with client.subscribe(sql, name=name) as live:
        assert take(iter(live), 3) == ["Ready", "Insert", "Insert"]


@pytest.mark.parametrize("end", [b"\n", b"\r\n", b"\r"])
@pytest.mark.parametrize("size", [1, 100])
@sync_only
def test_lines_of_events_end_with_lf_crlf_or_cr(end: bytes, size: int) -> None:
    body = io.BytesIO(b"event: a\ndata: [1,\ndata: 2]\n\nevent: b\ndata: 3\n\n".replace(b"\n", end))
    response: Any = types.SimpleNamespace(read1=lambda _: body.read(size))
    assert list(Stream(response).frames()) == [("a", "", [1, 2]), ("b", "", 3)]


@pytest.mark.parametrize(
    "options", [{}, {"name": "inbox"}, {"from_position": "1:5"}, {"from_position": datetime.now(timezone.utc)}]
)
def test_a_change_of_user_resets_a_query_that_has_not_connected(url: str, options: dict[str, Any]) -> None:
    client = quiet(url, "ann")
    with client.subscribe("SELECT * FROM notes", **options) as live:
        client.set_token("bob")
        assert take(iter(live), 1) == ["Reset"]
        with pytest.raises(KalamError, match="user_changed"):
            live.acknowledge("1:5")


@sync_only
def test_partial_calls_and_iterable_dataclasses(url: str, root: Client, table: MakeTable) -> None:
    name = table("(id INTEGER PRIMARY KEY)")
    client = Client(url, patience=180)
    upsert = client.table(name).upsert

    @dataclasses.dataclass
    class Row:
        id: int

        def __iter__(self) -> Iterator[int]:
            return iter(dataclasses.astuple(self))

    async def main() -> None:
        row, changed = Row(0), threading.Event()
        calls: list[asyncio.Future[Any]] = [client.submit(changed.wait)]
        calls.append(client.submit(functools.partial(upsert, row)))
        row.id = 1
        calls.append(client.submit(functools.partial(upsert, rows=row)))
        row.id = 4
        calls.append(client.submit(functools.partial(Table.upsert, client.table(name), row)))
        row.id = 5
        named = functools.update_wrapper(functools.partial(upsert), upsert)
        calls.append(client.submit(functools.partial(named, row)))
        row.id = 9
        calls.append(client.submit(upsert, root.query("SELECT 2 AS id")))  # a dataclass that yields rows
        changed.set()
        await asyncio.gather(*calls)

    asyncio.run(main())
    upsert(root.query("SELECT 3 AS id"))
    assert root.query(f"SELECT * FROM {name} ORDER BY id").rows == [{"id": n} for n in range(6)]


@sync_only
def test_submit_copies_its_rows(url: str, root: Client, table: MakeTable) -> None:
    name = table("(id INTEGER PRIMARY KEY, j JSON)")
    client = Client(url, patience=180)
    upsert = client.table(name).upsert

    @dataclasses.dataclass(frozen=True)
    class Row:
        id: int
        j: object

    async def main() -> None:
        members, data, changed = {1}, bytearray(b"a"), threading.Event()
        document = [members, data]
        calls: list[asyncio.Future[Any]] = [client.submit(changed.wait)]
        rows: list[Any] = [
            [{"id": 0, "j": document}],
            collections.defaultdict(int, id=1, j=document),
            collections.ChainMap({"id": 2, "j": document}),
            Row(3, document),
            collections.deque([Row(4, document)]),
            ({"id": n, "j": document} for n in (5, 6)),
        ]
        calls += [client.submit(upsert, row) for row in rows]
        params = collections.deque([7, '[[1], "YQ=="]'])
        calls.append(client.submit(client.query, f"INSERT INTO {name} VALUES ($1, $2)", params=params))
        for part in members, data, document, params, rows[1], rows[2], rows[4]:
            part.clear()
        changed.set()
        await asyncio.gather(*calls)

    asyncio.run(main())
    assert root.query(f"SELECT * FROM {name} ORDER BY id").rows == [{"id": n, "j": [[1], "YQ=="]} for n in range(8)]


@sync_only
def test_a_request_that_was_cut_is_sent_again() -> None:
    assert may_pass(KalamError({"code": "cancelled", "message": ""}, 499))
    assert not may_pass(KalamError({"code": "cancelled", "message": "a live query was killed"}, 0))


def test_a_position_that_the_server_has_lost_makes_only_one_read_fail(url: str, table: MakeTable) -> None:
    sql = f"SELECT * FROM {table('(id BIGINT PRIMARY KEY)')}"
    client = Client(url, read_own_writes=True, patience=180)
    reads: list[Callable[[], object]] = [lambda: client.query(sql), lambda: next(iter(client.subscribe(sql)))]
    for read in reads:
        client._transport.seen.add("1:99999999")
        with pytest.raises(KalamError, match="invalid_position"):
            read()
        assert client.query(sql).rows == []


def test_a_reply_that_is_cut_anywhere_is_asked_for_again() -> None:
    body = b'{"row_count":1,"position":"1:7"}'
    reply = b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body)
    cuts = [10, 17, 25, 36, 53, 56, 60]

    def serve(listener: socket.socket) -> None:
        for length in (n for cut in cuts for n in (cut, len(reply))):
            with listener.accept()[0] as connection:
                request = b""
                while not request.endswith(b"}"):
                    request += connection.recv(1 << 16) or b"}"
                connection.sendall(reply[:length])

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, args=(listener,), daemon=True).start()
        client = Client(f"http://127.0.0.1:{listener.getsockname()[1]}", patience=180, on_retry=lambda _: None)
        assert [client.table("t").insert({"id": cut}).position for cut in cuts] == ["1:7"] * len(cuts)
