"""Transactions, with both clients."""

from collections.abc import Callable

import pytest
from conftest import MakeTable

from kalam_link import Client, KalamError, Transaction
from kalam_link.connections import Reply
from kalam_link.transport import Request


def run(parent: Client | Transaction, *statements: str) -> None:
    with parent.transaction() as tx:
        for sql in statements:
            tx.exec(sql)


def after_each_reply(client: Client, patch: pytest.MonkeyPatch, fail: Callable[[Request], None]) -> None:
    exchange = client._transport._exchange

    def lossy(request: Request, headers: dict[str, str]) -> Reply:
        reply = exchange(request, headers)
        fail(request)
        return reply

    patch.setattr(client._transport, "_exchange", lossy)


def test_commit_rollback_and_savepoints(root: Client, table: MakeTable) -> None:
    name = table("(id INT PRIMARY KEY)")
    with pytest.raises(KalamError, match="timeout"):
        run(
            root,
            f"INSERT INTO {name} VALUES (1)",
            "SET statement_timeout = 50",
            "SELECT sum(range) FROM range(1e15::BIGINT)",
        )
    with root.transaction() as tx:
        assert tx.query(f"INSERT INTO {name} VALUES ($1)", [1]).row_count == 1
        with pytest.raises(KalamError, match="duplicate_key"):
            run(tx, f"INSERT INTO {name} VALUES (2)", f"INSERT INTO {name} VALUES (1)")
        run(tx, f"INSERT INTO {name} VALUES (3)")
        assert list(root.query(f"SELECT id FROM {name}")) == []
    with pytest.raises(KalamError, match="no_transaction"):
        tx.exec(f"DELETE FROM {name}")
    with pytest.raises(KalamError, match="no_transaction"):
        run(root, "ROLLBACK", f"DELETE FROM {name}")
    assert list(root.query(f"SELECT id FROM {name} ORDER BY id")) == [{"id": 1}, {"id": 3}]


def test_lost_replies(root: Client, table: MakeTable, monkeypatch: pytest.MonkeyPatch) -> None:
    name = table("(id INT PRIMARY KEY)")
    seen: set[str] = set()

    def lose_the_first(request: Request) -> None:
        if request.key not in seen:
            seen.add(request.key)
            raise ConnectionResetError

    after_each_reply(root, monkeypatch, lose_the_first)
    run(root, f"INSERT INTO {name} VALUES (1)")
    assert list(root.query(f"SELECT id FROM {name}")) == [{"id": 1}]


def test_unknown_outcome(root: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    def lose_commits(request: Request) -> None:
        if b"COMMIT" in (request.body or b""):
            raise ConnectionResetError

    after_each_reply(root, monkeypatch, lose_commits)
    monkeypatch.setattr(root._transport, "_patience", 0)
    with pytest.raises(KalamError, match="commit_unknown"):
        run(root)


def test_isolation(root: Client, table: MakeTable) -> None:
    name = table("(id INT)")
    insert = f"INSERT INTO {name} SELECT count(*) FROM {name}"

    def skew() -> None:
        with root.transaction(isolation="serializable") as tx:
            tx.exec(insert)
            root.exec(insert)

    with pytest.raises(KalamError, match="could not serialize"):
        skew()
