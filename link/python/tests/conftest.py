"""Real servers, which go test ./test/linktest -run Python starts."""

import itertools
import os
import time
import urllib.request
from collections.abc import Callable, Iterator

import pytest
from blocking import async_client

from kalam_link import Client

if "LINKTEST_RIG" not in os.environ:
    raise RuntimeError(
        "LINKTEST_RIG and KALAM_URL say where the servers are: go test ./test/linktest -run Python sets them"
    )

MakeTable = Callable[[str], str]


def gateway(name: str, state: str) -> str:
    """Set a gateway to the shared server "up", "down" or "mute", and return its address."""
    request = urllib.request.Request(f"{os.environ['LINKTEST_RIG']}/gateways/{name}/{state}", method="POST")
    with urllib.request.urlopen(request) as reply:
        address: str = reply.read().decode()
    return address


def token_of(root: Client, user: str, seconds: int = 3600) -> str:
    token: str = root._transport.post("/v1/auth/token", {"user": user, "ttl_seconds": seconds}, "")["token"]
    return token


class Rig:
    """A server that can be killed and started again, and whose connections can be cut."""

    def __init__(self, name: str) -> None:
        self._url = f"{os.environ['LINKTEST_RIG']}/servers/{name}"
        with urllib.request.urlopen(self._url) as reply:
            self.url: str = reply.read().decode()

    def do(self, what: str) -> None:
        """Ask for "kill", "start" or "cut?bytes=n&seed=s"."""
        urllib.request.urlopen(urllib.request.Request(f"{self._url}/{what}", method="POST")).close()


@pytest.fixture(scope="session")
def url() -> str:
    """Return the address of a server that all tests share."""
    return os.environ["KALAM_URL"]


@pytest.fixture(autouse=True, params=["threads", "asyncio"])
def root(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch, url: str) -> Iterator[Client]:
    """Run each test with both clients, by replacing the name Client in its module."""
    make: Callable[..., Client] = Client if request.param == "threads" else async_client
    monkeypatch.setattr(request.module, "Client", make, raising=False)
    with make(url, patience=180) as client:
        yield client


sync_only = pytest.mark.parametrize("root", ["threads"], indirect=True)


_numbers = itertools.count()


@pytest.fixture
def table(root: Client) -> Callable[[str], str]:
    """Return what makes a table and returns its name."""

    def make(definition: str) -> str:
        name = f"py{time.time_ns()}_{next(_numbers)}"
        root.exec(f"CREATE TABLE {name} {definition}")
        return name

    return make
