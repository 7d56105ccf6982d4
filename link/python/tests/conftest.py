"""Real servers, which go test ./test/linktest -run Python starts."""

import itertools
import os
import time
import urllib.request
from collections.abc import Callable

import pytest

from kalam_link import Client

if "LINKTEST_RIG" not in os.environ:
    raise RuntimeError(
        "LINKTEST_RIG and KALAM_URL say where the servers are: go test ./test/linktest -run Python sets them"
    )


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


@pytest.fixture(scope="session")
def root(url: str) -> Client:
    return Client(url, patience=180)


_numbers = itertools.count()


@pytest.fixture
def table(root: Client) -> Callable[[str], str]:
    """Return what makes a table and returns its name."""

    def make(definition: str) -> str:
        name = f"py{time.time_ns()}_{next(_numbers)}"
        root.exec(f"CREATE TABLE {name} {definition}")
        return name

    return make
