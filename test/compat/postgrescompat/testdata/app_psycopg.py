import datetime as dt
from concurrent.futures import ThreadPoolExecutor, wait
from decimal import Decimal
from uuid import uuid4

import psycopg
from psycopg import errors
from psycopg.types.json import Jsonb
from psycopg_pool import ConnectionPool

from steps import URL, equal, raises, step

conn = psycopg.connect(URL, autocommit=True)
conn.execute("CREATE TABLE accounts (id serial PRIMARY KEY, name text UNIQUE, balance int CHECK (balance >= 0))")
INSERT = "INSERT INTO accounts (name, balance) VALUES (%s, %s)"

with step("text and binary types"):
    values = {
        "bool": True,
        "int2": -3,
        "int8": 2**62,
        "float8": 0.1,
        "numeric(12,4)": Decimal("-1.2345"),
        "text": "ä'\\\n",
        "bytea": b"\0\xff",
        "uuid": uuid4(),
        "date": dt.date(2024, 2, 29),
        "time": dt.time(1, 2, 3, 4),
        "timestamptz": dt.datetime(2024, 1, 2, 3, 4, 5, 6, dt.UTC),
        "interval": dt.timedelta(2, 3),
        "int[]": [1, None],
        "text[]": ["a,b", ""],
        "jsonb": {"a": [1, None]},
    }
    conn.execute(f"CREATE TABLE samples ({', '.join(f'c{i} {name}' for i, name in enumerate(values))})")
    row = [Jsonb(v) if isinstance(v, dict) else v for v in values.values()]
    for placeholder in "%t", "%b":
        conn.execute(f"INSERT INTO samples VALUES ({', '.join([placeholder] * len(row))})", row)
    for binary in False, True:
        equal(conn.execute("SELECT * FROM samples", binary=binary).fetchall(), [tuple(values.values())] * 2)

with step("pipelines"), conn.pipeline():
    conn.cursor().executemany(INSERT, [("ann", 7), ("bob", 0)])
    equal(conn.execute("SELECT balance / 2 FROM accounts WHERE id = ANY(%s)", [[1]], prepare=True).fetchall(), [(3,)])

with step("savepoints and error fields"):
    with conn.transaction():
        conn.execute(INSERT, ("cy", 1))
        with raises(errors.UniqueViolation) as caught, conn.transaction():
            conn.execute(INSERT, ("di", 1))
            conn.execute(INSERT, ("ann", 1))
    equal(conn.execute("SELECT count(*) FROM accounts").fetchone(), (3,))
    equal(caught.exception.diag.constraint_name, "accounts_name_key")

with step("COPY"):
    with conn.cursor().copy("COPY accounts (balance) FROM STDIN") as copy:
        for i in range(500):
            copy.write_row([i])
    with conn.cursor().copy("COPY (SELECT sum(balance) FROM accounts WHERE name IS NULL) TO STDOUT") as copy:
        equal(list(copy.rows()), [("124750",)])

with step("named cursors"), conn.transaction(), conn.cursor("page") as cursor:
    cursor.execute("SELECT balance FROM accounts WHERE name IS NULL AND balance >= %s ORDER BY 1", [10])
    equal([balance for (balance,) in cursor], list(range(10, 500)))

with step("pool with row locks"), ConnectionPool(URL, open=True) as pool, ThreadPoolExecutor(4) as threads:

    def deposit(amount: int) -> None:
        with pool.connection() as c:
            (balance,) = c.execute("SELECT balance FROM accounts WHERE name = 'bob' FOR UPDATE").fetchone()
            c.execute("UPDATE accounts SET balance = %s WHERE name = 'bob'", [balance + amount])

    list(threads.map(deposit, range(20)))
    equal(conn.execute("SELECT balance FROM accounts WHERE name = 'bob'").fetchone(), (190,))

with step("cancel"), ThreadPoolExecutor(1) as threads, psycopg.connect(URL) as holder:
    holder.execute("DELETE FROM accounts WHERE id = 1")
    blocked = threads.submit(conn.execute, "UPDATE accounts SET balance = 0 WHERE id = 1")
    while wait([blocked], 0.05).not_done:
        conn.cancel_safe()
    raises(errors.QueryCanceled, blocked.result)
