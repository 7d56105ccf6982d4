"""Real servers, which go test ./test/linktest -run Python starts."""

import asyncio
import functools
import itertools
import json
import os
import threading
import time
import urllib.request
from collections.abc import Callable, Coroutine, Iterator
from typing import Any

import pytest
from blocking import async_client

from kalam_link import Client, KalamError
from kalam_link.connections import Reply
from kalam_link.transport import Request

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


def on_loop(test: Callable[..., Coroutine[Any, Any, None]]) -> Callable[..., None]:
    return functools.wraps(test)(lambda **fixtures: asyncio.run(asyncio.wait_for(test(**fixtures), 180)))


Send = Callable[[], Reply]


class Tap:
    """Records the requests with rows of a client. around can interfere with the n-th, from 0."""

    def __init__(self, client: Any) -> None:
        self.transport = getattr(client, "_transport", None) or client._sync._transport
        self.requests: list[Request] = []
        self.around: Callable[[int, Send], Reply] = lambda _, send: send()
        self.arrived, self.release = threading.Event(), threading.Event()
        self._attempt, self.transport.attempt = self.transport.attempt, self._record

    def _record(self, request: Request) -> Reply:
        send: Send = functools.partial(self._attempt, request)
        if not request.path.startswith(("/v1/tables/", "/v1/writes")):
            return send()
        self.requests.append(request)
        return self.around(len(self.requests) - 1, send)

    def hold_first(self, then: Callable[[int, Send], Reply] = lambda _, send: send()) -> None:
        """Make the first request set arrived and wait for release."""

        def around(n: int, send: Send) -> Reply:
            if n == 0:
                self.arrived.set()
                self.release.wait(180)
            return then(n, send)

        self.around = around

    def sizes(self) -> list[int]:
        """Return the number of rows, or of shared writes, in each request."""
        bodies = [json.loads(request.body or b"") for request in self.requests]
        return [len(body if isinstance(body, list) else body.get("writes", [body])) for body in bodies]


def unreliable(n: int, send: Send) -> Reply:
    """Refuse one request, lose the response to the next, and pass the third."""
    if n % 3 == 0:
        raise KalamError({"code": "overloaded", "retry_after": 0.001}, 503)
    reply = send()
    if n % 3 == 1:
        raise ConnectionResetError
    return reply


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
