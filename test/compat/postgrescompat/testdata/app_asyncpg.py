import asyncio
from decimal import Decimal

import asyncpg

from steps import URL, equal, raises, step


async def main() -> None:
    conn = await asyncpg.connect(URL)
    await conn.execute("""
        CREATE TYPE state AS ENUM ('open', 'done');
        CREATE TABLE tasks (id int PRIMARY KEY, cost numeric(8,2), state state DEFAULT 'open', owners bigint[])""")
    insert = "INSERT INTO tasks (id, cost) VALUES ($1, $2)"

    with step("inferred parameter types"):
        await conn.execute(insert, 1, Decimal("2.50"))
        statement = await conn.prepare("SELECT id + $1 AS next, cost FROM tasks WHERE cost > $2 LIMIT $3")
        equal([p.name for p in statement.get_parameters()], ["int4", "numeric", "int8"])
        equal(dict(await statement.fetchrow(1, 2, 3)), {"next": 2, "cost": Decimal("2.50")})

    with step("introspection of enums and arrays"):
        equal(await conn.execute("UPDATE tasks SET state = $1, owners = $2", "done", [2**40]), "UPDATE 1")
        equal(tuple(await conn.fetchrow("SELECT state, owners FROM tasks WHERE id = ANY($1)", [1])), ("done", [2**40]))

    with step("atomic `executemany`"):
        await conn.executemany(insert, [(2, 0), (3, 0)])
        with raises(asyncpg.UniqueViolationError):
            await conn.executemany(insert, [(4, 0), (1, 0)])
        equal(await conn.fetchval("SELECT max(id) FROM tasks"), 3)

    with step("COPY"):
        records = [(i,) for i in range(4, 200)]
        equal(await conn.copy_records_to_table("tasks", records=records, columns=["id"]), "COPY 196")

    with step("cursors"):
        async with conn.transaction(isolation="repeatable_read", readonly=True):
            equal([row["id"] async for row in conn.cursor("SELECT id FROM tasks ORDER BY id")], list(range(1, 200)))

    with step("pool"):
        async with asyncpg.create_pool(URL, min_size=1, max_size=3) as pool:
            update = "UPDATE tasks SET cost = cost + 1 WHERE id = $1 RETURNING cost"
            equal(sorted(await asyncio.gather(*(pool.fetchval(update, 2) for _ in range(9)))), list(range(1, 10)))
    await conn.close()


asyncio.run(main())
