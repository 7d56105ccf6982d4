"""Reads Kalam's Iceberg tables with the engine in the first argument.

Each line of the input is a JSON request, and each line of the output a JSON string. The reply to a
request with "code" is what that code prints. Otherwise, it is empty if the engine returns the rows
that Kalam returns for "expected".
"""

import contextlib
import faulthandler
import io
import json
import os
import sys
import sysconfig
import traceback
import urllib.request
import uuid
from collections import Counter
from collections.abc import Callable
from datetime import UTC, datetime, time
from pathlib import Path
from typing import Any

import pyarrow as pa

URL = os.environ["KALAM_URL"]
TOKEN = os.environ["KALAM_TOKEN"]
CATALOG = URL + "/iceberg"

Rows = list[dict[str, Any]]
# The arguments are a table, a condition, and a snapshot ID or None.
Reader = Callable[[str, str, int | None], Rows]


def rows_of(table: pa.Table) -> Rows:
    return list(table.to_pylist())


def load_table(name: str) -> Any:
    from pyiceberg.catalog import load_catalog

    return load_catalog("kalam", uri=CATALOG, token=TOKEN).load_table(name)


def open_pyiceberg() -> Reader:
    return lambda table, where, snapshot: rows_of(load_table(table).scan(where, snapshot_id=snapshot).to_arrow())


def open_polars() -> Reader:
    import polars as pl

    def read(table: str, where: str, snapshot: int | None) -> Rows:
        override = "pyiceberg" if table == "app.documents" else None  # the native reader refuses JSON
        scan = pl.scan_iceberg(load_table(table), snapshot_id=snapshot, reader_override=override)
        return rows_of(scan.sql(f"SELECT * FROM self WHERE {where}").collect().to_arrow())

    return read


def open_duckdb() -> Reader:
    import duckdb

    duckdb.sql("SET autoinstall_known_extensions = false")
    for name in ("avro", "httpfs", "iceberg"):
        [path] = Path(sysconfig.get_path("purelib"), f"duckdb_extension_{name}").rglob("*.duckdb_extension")
        duckdb.load_extension(str(path))
    duckdb.sql(f"SET s3_endpoint = '{URL.removeprefix('http://')}'")
    duckdb.sql(f"ATTACH '' AS lake (TYPE iceberg, ENDPOINT '{CATALOG}', TOKEN '{TOKEN}')")

    def read(table: str, where: str, snapshot: int | None) -> Rows:
        at = f"AT (VERSION => {snapshot})" if snapshot else ""
        source = f"FROM lake.{table} {at} WHERE {where}"
        rows = rows_of(duckdb.execute(source).to_arrow_table())
        assert duckdb.execute(f"SELECT count(*) {source}").fetchone() == (len(rows),)
        return rows

    return read


def open_clickhouse() -> Reader:
    from chdb.session import Session

    session = Session()
    session.query("SET allow_database_iceberg = 1")
    session.query(
        f"CREATE DATABASE lake ENGINE = DataLakeCatalog('{CATALOG}') SETTINGS catalog_type = 'rest',"
        f" warehouse = 'kalam', storage_endpoint = '{CATALOG}', auth_header = 'Authorization: Bearer {TOKEN}'"
    )

    def read(table: str, where: str, snapshot: int | None) -> Rows:
        source = f"FROM lake.`{table}` WHERE {where} SETTINGS output_format_arrow_string_as_string = 0"
        source += f", iceberg_snapshot_id = {snapshot}" if snapshot else ""
        stream = session.query(f"SELECT * {source}", "ArrowStream").bytes()
        rows = rows_of(pa.ipc.open_stream(stream).read_all()) if stream else []
        assert int(session.query(f"SELECT count(*) {source}").bytes()) == len(rows)
        return rows

    return read


def open_spark() -> Reader:
    from pyspark.sql import SparkSession

    settings: dict[str, Any] = {
        "spark.driver.extraClassPath": f"{sys.prefix}/jars/*",
        "spark.ui.showConsoleProgress": "false",
        "spark.ui.enabled": "false",
        "spark.sql.catalog.lake": "org.apache.iceberg.spark.SparkCatalog",
        "spark.sql.catalog.lake.type": "rest",
        "spark.sql.catalog.lake.uri": CATALOG,
        "spark.sql.catalog.lake.token": TOKEN,
        "spark.sql.catalog.lake.cache-enabled": "false",
        "spark.sql.catalog.lake.header.Kalam-Time-Type": "long",
    }
    spark = SparkSession.Builder().master("local[1]").config(map=settings).getOrCreate()

    def read(table: str, where: str, snapshot: int | None) -> Rows:
        at = f"VERSION AS OF {snapshot}" if snapshot else ""
        result = spark.sql(f"SELECT * FROM lake.{table} {at} WHERE {where}")
        rows = [row.asDict() for row in result.collect()]
        assert result.count() == len(rows)
        return rows

    return read


def canonical(value: object) -> object:
    """Removes the differences between the Python types that engines use for one SQL type."""
    match value:
        case list():
            return [canonical(element) for element in value]
        case datetime() if value.tzinfo:
            return value.astimezone(UTC).replace(tzinfo=None)
        case time() if sys.argv[1] in ("spark", "clickhouse"):
            return ((value.hour * 60 + value.minute) * 60 + value.second) * 1_000_000 + value.microsecond
        case uuid.UUID():
            return value.bytes
        case bytearray():
            return bytes(value)
        case str():
            with contextlib.suppress(ValueError):
                return uuid.UUID(value).bytes
            return value.encode()
    return value


def counted(rows: Rows) -> Counter[str]:
    return Counter(repr({name: canonical(value) for name, value in row.items()}) for row in rows)


def select(sql: str) -> Rows:
    headers = {"Authorization": f"Bearer {TOKEN}", "Accept": "application/vnd.apache.arrow.stream"}
    request = urllib.request.Request(URL + "/v1/sql", json.dumps({"sql": sql}).encode(), headers)
    with urllib.request.urlopen(request) as response:
        table = pa.ipc.open_stream(response.read()).read_all()
    # The arrays of ClickHouse cannot be NULL.
    arrays = [field.name for field in table.schema if pa.types.is_list(field.type) and sys.argv[1] == "clickhouse"]
    return [row | {name: row[name] or [] for name in arrays} for row in rows_of(table)]


def answer(read: Reader, request: dict[str, Any]) -> str:
    if "code" in request:
        with contextlib.redirect_stdout(io.StringIO()) as output:
            exec(request["code"], {})  # noqa: S102 - an example of the manual
        return output.getvalue()
    got = counted(read(request["table"], request["where"], request["snapshot"] or None))
    want = counted(select(request["expected"]))
    if got == want:
        return ""
    return f"{got.total()} of {want.total()} rows\nextra {sorted(got - want)[:2]}\nmissing {sorted(want - got)[:2]}"


def main() -> None:
    replies = os.fdopen(os.dup(1), "w")
    os.dup2(2, 1)  # engines print messages
    read = globals()["open_" + sys.argv[1]]()
    for line in sys.stdin:
        faulthandler.dump_traceback_later(300, exit=True)
        try:
            reply = answer(read, json.loads(line))
        except Exception:  # noqa: BLE001 - the test reports it
            reply = traceback.format_exc(limit=-1, chain=False)[:1500]
        faulthandler.cancel_dump_traceback_later()
        print(json.dumps(reply), file=replies, flush=True)


if __name__ == "__main__":
    main()
