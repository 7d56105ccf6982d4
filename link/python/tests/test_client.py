import dataclasses
import datetime
import decimal
import enum
import importlib
import math
import pickle
import threading
import time
import uuid
from collections.abc import Callable

import pytest
from conftest import MakeTable, Rig, token_of

from kalam_link import Client, Conflict, Delete, Event, Initial, Insert, KalamError, Progress, Ready, Update


@dataclasses.dataclass
class Message:
    id: int
    body: str


def test_values_are_those_of_python(root: Client, table: MakeTable) -> None:
    name = table(
        "(id BIGINT PRIMARY KEY, m DECIMAL(20,2), d DOUBLE, b BLOB, u UUID, day DATE, t TIME, "
        "at TIMESTAMP, tz TIMESTAMPTZ, j JSON, l DECIMAL(4,1)[])"
    )
    row = {
        "id": 2**63 - 1,
        "m": decimal.Decimal("123456789012345678.90"),
        "d": math.inf,
        "b": b"\x00\xff",
        "u": uuid.uuid4(),
        "day": datetime.date(2026, 1, 31),
        "t": datetime.time(12, 30, 0, 500),
        "at": datetime.datetime(2026, 1, 31, 12, 30, 0, 120000),
        "tz": datetime.datetime(2026, 1, 31, 12, 30, tzinfo=datetime.timezone.utc),
        "j": {"a": [1, 2.5, None, "é"]},
        "l": [decimal.Decimal("1.5"), None],
    }
    assert root.table(name).insert(row).row_count == 1
    result = root.query(
        f"SELECT * FROM {name} WHERE id = $1 AND day = $2 AND u = $3", [row["id"], row["day"], row["u"]]
    )
    assert result.rows == [row]
    assert result.columns[1].type == "DECIMAL(20,2)"
    for event in root.subscribe(f"SELECT * FROM {name}"):
        assert event == Initial(row)
        break


def test_bytes_in_a_statement_are_refused(root: Client) -> None:
    with pytest.raises(TypeError, match=r"from_base64\(\$1\)"):
        root.query("SELECT $1", [b"x"])


def test_values_that_json_would_lose_are_refused(root: Client) -> None:
    @dataclasses.dataclass
    class Unannotated:
        n = 1

    for value in Unannotated(), len, ValueError("x"), object(), iter([1]), 1j:
        for nested in value, {"a": [value]}:
            with pytest.raises(TypeError, match=type(value).__name__):
                root.table("t").insert({"j": nested})
            with pytest.raises(TypeError, match=type(value).__name__):
                root.query("SELECT $1", [nested])
    with pytest.raises(TypeError, match="Unannotated"):
        root.table("t").insert(Unannotated())
    with pytest.raises(TypeError, match="blank"):
        root.table("t").insert({}, idempotency_key="  ")


def test_values_in_documents_are_exact_or_refused(root: Client, table: MakeTable) -> None:
    numpy = importlib.import_module("numpy")  # its type stubs need a later Python than 3.10

    class Status(str, enum.Enum):
        TODO = "todo"

    @dataclasses.dataclass
    class Empty:
        pass

    rows = root.table(table("(id INT PRIMARY KEY, j JSON, at TIMESTAMP)"))
    at = numpy.datetime64("2026-01-31", "ns")
    rows.insert({"id": 1, "j": {Status.TODO: Empty(), None: at, True: numpy.int8(1), 2: 2}, "at": at})
    document = {"todo": {}, "null": "2026-01-31T00:00:00.000000000", "true": 1, "2": 2}
    assert rows.read(1) == {"id": 1, "j": document, "at": datetime.datetime(2026, 1, 31)}
    for value in numpy.array(["a"]), numpy.array([1, 2]), numpy.longdouble(1), numpy.timedelta64(1, "ns"):
        with pytest.raises(TypeError, match=type(value).__name__):
            rows.insert({"id": 2, "j": {"a": value}})
    rows.insert({"id": 3, "j": [numpy.ma.masked, numpy.ma.array(7, mask=True), numpy.ma.array(7)]})
    assert rows.read(3) == {"id": 3, "j": [None, None, 7], "at": None}
    with pytest.raises(TypeError, match="two of its keys"):
        rows.insert({"id": 2, "j": {1: 1, "1": 2}})
    for key in "日本", "a\nb":
        with pytest.raises(TypeError, match="ASCII"):
            rows.insert({"id": 2}, idempotency_key=key)


def test_a_set_of_parameters_is_refused_where_their_order_matters(root: Client) -> None:
    for ordered in (
        "$1 AS a, $2 AS b",
        "$1 WHERE 1 IN ($1, $2)",
        "1 IN ($1::INT, $2::TEXT)",
        "false AND 1 = $1 OR 1 = $2",
        "1 = $1 OR 1 = $2 AND false",
        "1 = $1 OR 2 = $2",
        "$1, $2 -- IN ($1, $2)",
    ):
        with pytest.raises(TypeError, match="no order"):
            root.query(f"SELECT {ordered}", {1, 2})
    for unordered in "1=$1 or 1=$2", "1 IN ($1::INT, $2::INT)", "1 = ANY(ARRAY[$1, $2])", "1 IN (?, ?, 3)":
        assert root.query(f"SELECT {unordered} AS a", {1, 2}).rows == [{"a": True}]
    assert root.query("SELECT 'x' IN ($1, $2) AS a", {"x", "y"}).rows == [{"a": True}]
    assert root.query("SELECT $1 AS a", {"x"}).rows == [{"a": "x"}]


def test_writes(root: Client, table: MakeTable) -> None:
    name = table("(id BIGINT PRIMARY KEY, body TEXT)")
    rows = root.table(name)
    assert rows.insert(Message(n, "old") for n in range(3)).row_count == 3
    rows.upsert([{"id": 0, "body": "new"}])
    rows.patch({"id": 1, "body": "changed"})
    rows.delete({"id": 2})
    assert [tuple(r.values()) for r in root.query(f"SELECT id, body FROM {name} ORDER BY id")] == [
        (0, "new"),
        (1, "changed"),
    ]
    with pytest.raises(KalamError) as refused:
        rows.insert({"id": 0})
    assert (refused.value.code, refused.value.status) == ("duplicate_key", 409)
    first = rows.insert({"id": 9}, idempotency_key=name)
    assert rows.insert({"id": 9}, idempotency_key=name) == first


def test_the_first_dot_ends_the_namespace(root: Client) -> None:
    assert root.table("kafka.a.b")._path == "/v1/tables/kafka/a.b/rows"


def test_a_row_is_read_by_key_and_written_if_unchanged(root: Client, table: MakeTable) -> None:
    name = table("(a TEXT, day DATE, m DECIMAL(4,2), PRIMARY KEY (a, day)) WITH (partitions = 1)")
    rows, day = root.table(name), datetime.date(2026, 1, 31)
    position = rows.insert({"a": "x/y", "day": day, "m": 1.5}).position
    row = rows.read(("x/y", day), version=True, at_least=position)
    assert row == {"a": "x/y", "day": day, "m": decimal.Decimal("1.50"), "_version": 0}
    assert rows.read(("x", day)) is None
    rows.upsert(row)
    with pytest.raises(KalamError) as refused:
        rows.upsert(row)
    assert pickle.loads(pickle.dumps(refused.value)).conflict == Conflict({"a": "x/y", "day": "2026-01-31"}, 1, 1)


def test_results(root: Client, table: MakeTable) -> None:
    assert root.query("SELECT 1 AS a, 2 AS a, 3 AS a_1").rows == [{"a": 1, "a_2": 2, "a_1": 3}]
    name = table("(id BIGINT PRIMARY KEY, n INTEGER)")
    root.table(name).insert({"id": 1})
    assert root.query(f"UPDATE {name} SET n = 1")
    assert not root.query(f"UPDATE {name} SET n = 1 WHERE id = 2")
    assert not root.query(f"SELECT * FROM {name} WHERE id = 2")


@pytest.mark.parametrize("span", [datetime.timedelta(1, 2, 3), datetime.timedelta(seconds=-1.5)])
def test_a_timedelta_is_an_interval(root: Client, table: MakeTable, span: datetime.timedelta) -> None:
    name, start = table("(id BIGINT PRIMARY KEY, at TIMESTAMP)"), datetime.datetime(2026, 1, 31)
    root.table(name).insert({"id": 1, "at": start})
    assert root.query(f"SELECT at + $1::INTERVAL AS at FROM {name}", [span]).rows == [{"at": start + span}]


def test_events_have_their_origin(root: Client, table: MakeTable) -> None:
    name = table("(id BIGINT PRIMARY KEY) WITH (partitions = 1)")
    root.table(name).insert({"id": 1})
    for event in root.subscribe(f"SELECT * FROM {name}"):
        if isinstance(event, Ready):
            root.table(name).insert({"id": 2})
        if isinstance(event, (Initial, Insert)):
            assert (event.partition, event.offset) == (0, event.row["id"] - 1)
            assert isinstance(event.timestamp, datetime.datetime)
        if isinstance(event, Insert):
            break


def test_statements_before_an_error_have_results(root: Client) -> None:
    with pytest.raises(KalamError) as refused:
        root.exec("SELECT 1 AS n; SELECT * FROM nowhere")
    assert (refused.value.code, refused.value.sqlstate, refused.value.statement) == ("unknown_table", "42P01", 2)
    assert [r.rows for r in refused.value.results] == [[{"n": 1}]]


def test_arrow_and_pandas(root: Client) -> None:
    pytest.importorskip("pandas")
    sql = "SELECT i, i::TEXT AS t FROM range($1) r(i)"
    assert root.arrow(sql, [3]).to_pylist() == [{"i": i, "t": str(i)} for i in range(3)]
    assert root.df(sql, [3])["t"].tolist() == ["0", "1", "2"]
    with pytest.raises(KalamError, match="unknown_table"):
        root.df("SELECT * FROM nowhere")


def test_a_live_query_tells_rows_then_changes(root: Client, table: MakeTable) -> None:
    name = table("(id BIGINT PRIMARY KEY, room TEXT)")
    rows = root.table(name)
    rows.insert([{"id": 1, "room": "a"}, {"id": 2, "room": "b"}])
    told: list[Event] = []
    steps: list[Callable[[], object]] = [
        lambda: None,
        lambda: rows.upsert({"id": 2, "room": "a"}),
        lambda: rows.patch({"id": 1, "room": "c"}),
        lambda: rows.delete({"id": 2}),
    ]
    for event in root.subscribe(f"SELECT id FROM {name} WHERE room = $1", ["a"]):
        if not isinstance(event, Progress):
            told.append(event)
            if len(told) > len(steps):
                break
            steps[len(told) - 1]()
    assert [type(e) for e in told] == [Initial, Ready, Insert, Delete, Delete]
    assert [e.transition for e in told if isinstance(e, (Insert, Delete))] == ["enter", "leave", "delete"]


def test_the_result_of_an_aggregate_follows_its_table(root: Client, table: MakeTable) -> None:
    name = table("(id BIGINT PRIMARY KEY)")
    live = root.subscribe(f"SELECT count(*) AS n FROM {name}")
    for event in live:
        if isinstance(event, Ready):
            root.table(name).insert({"id": 1})
        if isinstance(event, Update):
            assert (event.old, event.new, event.position) == ({"n": 0}, {"n": 1}, live.position)
            break
    assert isinstance(next(iter(live)), Progress), "another loop goes on where the first was left"


@pytest.mark.parametrize("start", ["", "earliest", "latest"])
def test_a_live_query_with_a_name_goes_on_where_it_was_acknowledged(root: Client, table: MakeTable, start: str) -> None:
    name = table("(id BIGINT PRIMARY KEY)")
    for n in range(3):
        with root.subscribe(f"SELECT * FROM {name}", name=name, from_position=start) as live:
            for event in live:
                if isinstance(event, Ready) and n == 0:
                    root.table(name).insert({"id": n})
                if isinstance(event, Insert):
                    assert event.row == {"id": n}
                    live.acknowledge(event.position)
                    break
        root.table(name).insert({"id": n + 1})


def test_close_ends_a_loop_that_waits(root: Client, table: MakeTable) -> None:
    def duration() -> float:
        with root.subscribe(f"SELECT * FROM {table('(id BIGINT PRIMARY KEY)')}") as live:
            began = time.monotonic()
            for event in live:
                if isinstance(event, Ready):
                    threading.Timer(0.05, live.close).start()
            return time.monotonic() - began

    # A busy machine can delay an attempt, whereas the watchdog would delay all of them.
    assert any(duration() < 10 for _ in range(3)), "the watchdog has ended it"


@pytest.mark.parametrize("last", [Initial, Insert])
def test_no_event_follows_close(root: Client, table: MakeTable, last: type) -> None:
    name = table("(id BIGINT PRIMARY KEY)")
    root.table(name).insert({"id": n} for n in range(50))
    live, closed = root.subscribe(f"SELECT * FROM {name}"), False
    for event in live:
        assert not closed
        if isinstance(event, Ready):
            root.table(name).insert({"id": n} for n in range(50, 100))
        if closed := isinstance(event, last):
            live.close()
    assert closed


def test_close_finishes_the_changes_of_one_position(root: Client, table: MakeTable) -> None:
    name = table("(id BIGINT PRIMARY KEY)")
    root.table(name).insert({"id": 1})
    live, seen = root.subscribe(f"SELECT id FROM {name} ORDER BY id DESC LIMIT 1"), []
    for event in live:
        seen.append(event)
        if isinstance(event, Ready):
            root.table(name).insert({"id": 2})
        if isinstance(event, Delete):
            live.close()
    assert [type(event) for event in seen[-3:]] == [Delete, Insert, Progress]
    assert seen[-1] == Progress(live.position)


def test_refusals_end_a_live_query(root: Client) -> None:
    with pytest.raises(KalamError) as refused:
        next(iter(root.subscribe("SELECT * FROM nowhere")))
    assert (refused.value.code, refused.value.status) == ("unknown_table", 404)


def test_users_sign_in(url: str, root: Client, table: MakeTable) -> None:
    name = table("(id BIGINT PRIMARY KEY)")
    root.exec(f"CREATE USER {name} PASSWORD 's é:/@cret'")
    client = Client(url, user=name, password="s é:/@cret")
    assert client.query("SELECT current_user AS u").rows == [{"u": name}]
    with pytest.raises(KalamError) as refused:
        Client(url, user=name, password="wrong").query("SELECT 1")
    assert refused.value.status == 401


def test_a_live_query_goes_on_when_its_tokens_expire(url: str, root: Client, table: MakeTable) -> None:
    name = table("(id BIGINT PRIMARY KEY)")
    root.exec(f"GRANT SUBSCRIBE ON {name} TO authenticated")
    calls = 0

    def token() -> str:
        nonlocal calls
        calls += 1
        return token_of(root, "guest", 3)

    seen: list[int] = []
    with Client(url, token=lambda: token_of(root, "guest", 3)).live(f"SELECT id FROM {name}") as live:
        for event in Client(url, token=token).subscribe(f"SELECT id FROM {name}"):
            if isinstance(event, (Ready, Insert)):
                seen += [event.row["id"]] if isinstance(event, Insert) else []
                if calls > (2 if len(seen) > 10 else 12):  # a busy machine needs more tokens for the rows
                    break
                time.sleep(0.05)  # the load need not be higher
                root.table(name).insert({"id": len(seen)})
        assert any(len(snapshot.rows) == len(seen) for snapshot in live)
    assert seen == list(range(len(seen)))
    assert len(seen) > 10


def test_nothing_is_lost_or_doubled_over_restarts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kalam_link.retry._LONGEST", 0.1)  # no connection lasts
    server = Rig("python")
    client = Client(server.url, patience=180, on_retry=lambda _: None)
    client.exec("DROP TABLE IF EXISTS numbers CASCADE; CREATE TABLE numbers (id BIGINT PRIMARY KEY)")
    server.do("cut?bytes=5000&seed=1")  # every connection breaks after some bytes
    total = 200

    def restart() -> None:
        server.do("kill")
        server.do("start")

    def write() -> None:
        for n in range(total):
            client.table("numbers").insert({"id": n})
            if n % 100 == 50:
                threading.Thread(target=restart).start()

    writing = threading.Thread(target=write)
    seen: list[int] = []
    for event in client.subscribe("SELECT * FROM numbers"):
        if isinstance(event, Ready):
            writing.start()
        if isinstance(event, Insert):
            seen.append(event.row["id"])
            if len(seen) == total:
                break
    writing.join()
    assert seen == list(range(total))


def test_who_cannot_reach_the_server_is_told(caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kalam_link.retry._TELL_AFTER", 0)
    server = Rig("gone")
    server.do("kill")
    with pytest.raises(OSError):  # noqa: PT011
        Client(server.url, patience=2).query("SELECT 1")
    assert [r.getMessage().split(",")[0] for r in caplog.records] == [f"{server.url} does not answer"]


def test_call(root: Client) -> None:
    name = f"f{uuid.uuid4().hex}"
    root.exec(f"CREATE FUNCTION {name}(b bytea, times int = 1, OUT n int) RETURN times * length(b)")
    assert root.call(name, [b"\x00\xff"]).rows == [{"n": 2}]
    assert root.call(f"default.{name}", {"times": 3, "b": b"ab"}).rows == [{"n": 6}]
