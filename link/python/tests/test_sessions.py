"""Sign-up and sessions."""

import asyncio
import uuid
from http.client import HTTPMessage

import pytest
from conftest import Rig

from kalam_link import AsyncClient, Client, KalamError
from kalam_link.connections import Reply
from kalam_link.transport import Request

PASSWORD = "correct horse"


@pytest.fixture(scope="module")
def address() -> str:
    url = Rig("sessions").url
    Client(url, user="root", password="secret", patience=180).exec(
        "CREATE ROLE IF NOT EXISTS member; CREATE TABLE notes (id TEXT PRIMARY KEY);"
        "GRANT SELECT, INSERT, SUBSCRIBE ON notes TO member; CREATE POLICY own ON notes USING (id = current_user)"
    )
    return url


def test_a_session_from_sign_up_to_sign_out(address: str) -> None:
    name, client, other = f"u{uuid.uuid4().hex[:12]}", Client(address, patience=180), Client(address, patience=180)
    login = client.sign_up(name.upper(), PASSWORD)
    assert login.user == name
    assert login.refresh_token not in repr(login)
    with pytest.raises(KalamError, match="unauthorized"):
        client.sign_in(name, "wrong password")
    assert client.login == other.resume(login.refresh_token) == login

    tokens = client._transport.session.tokens
    assert tokens
    tokens.last = "rejected"
    client.refresh()
    assert tokens.last != "rejected"
    tokens.last = "rejected"  # is replaced automatically, like an expired token
    client.table("notes").insert({"id": name})

    with client.live("SELECT id FROM notes") as own, other.live("SELECT id FROM notes") as elsewhere:
        assert own.wait().rows == elsewhere.wait().rows == [{"id": name}]
        client.sign_out()
        assert own.snapshot.rows == []
        for call in lambda: list(elsewhere), lambda: other.query("SELECT 1"), other.refresh:
            with pytest.raises(KalamError, match="the session has ended"):
                call()
        assert not any((client.login, other.login))
        with pytest.raises(KalamError, match="no user is signed in"):
            client.refresh()
        client.sign_in(name, PASSWORD)
        assert own.wait().rows == [{"id": name}]


def test_a_signed_out_client_is_not_root(root: Client) -> None:
    root.sign_out()
    with pytest.raises(KalamError, match=r"unauthorized|forbidden"):
        root.exec("CREATE SCHEMA signed_out")


def test_a_slow_sign_in_does_not_undo_a_sign_out(root: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    def answer(_: Request) -> Reply:
        root.sign_out()
        return Reply(200, HTTPMessage(), b'{"user": "ann", "token": "a", "refresh_token": "r"}')

    root.sign_out()
    monkeypatch.setattr(root._transport, "attempt", answer)
    with pytest.raises(KalamError, match="user_changed"):
        root.sign_in("ann", PASSWORD)
    assert root.login is None


def test_a_sign_up_is_retried_with_one_key_unless_rate_limited(root: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    errors, keys = [ConnectionError(), KalamError({"code": "rate_limited"}, 429)], set()

    def refuse(request: Request) -> None:
        keys.add(request.key)
        raise errors.pop(0)

    monkeypatch.setattr(root._transport, "attempt", refuse)
    with pytest.raises(KalamError, match="rate_limited"):
        root.sign_up("ann", PASSWORD)
    assert len(keys - {""}) == 1


def test_a_failed_sign_out_can_be_repeated(address: str, monkeypatch: pytest.MonkeyPatch) -> None:
    client = Client(address, patience=180)
    login = client.sign_up(f"u{uuid.uuid4().hex[:12]}", PASSWORD)
    with monkeypatch.context() as patch:
        patch.setattr(client._transport, "send", lambda _: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            client.sign_out()
    client.sign_out()
    with pytest.raises(KalamError, match="unauthorized"):
        client.resume(login.refresh_token)


def test_a_session_changes_its_password(address: str) -> None:
    client = Client(address, patience=180)
    with pytest.raises(KalamError, match="no user is signed in"):
        client.change_password(PASSWORD, "battery staple")
    login = client.sign_up(f"u{uuid.uuid4().hex[:12]}", PASSWORD)
    client.change_password(PASSWORD, "battery staple")
    client.refresh()
    client.sign_in(login.user, "battery staple")


def test_the_later_of_two_sign_ins_wins(address: str) -> None:
    async def run() -> None:
        async with AsyncClient(address, patience=180) as client:
            first, second, third = (client.sign_up(f"u{uuid.uuid4().hex[:12]}", PASSWORD) for _ in range(3))
            await first
            login = await third
            with pytest.raises(KalamError, match="user_changed"):
                await second
            assert client.login == login

    asyncio.run(run())
