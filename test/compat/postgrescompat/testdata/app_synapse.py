"""Runs a Matrix homeserver without federation, and uses its client API."""

import json
import os
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import psycopg

from steps import URL, equal, step

SOCKET = "synapse.socket"
CONFIG = {
    "server_name": "localhost",
    "report_stats": False,
    "trusted_key_servers": [],
    "federation_domain_whitelist": [],
    "enable_registration": True,
    "enable_registration_without_verification": True,
    "background_updates": {"sleep_enabled": False},
    "listeners": [{"path": SOCKET, "type": "http", "resources": [{"names": ["client"]}]}],
    "database": {"name": "psycopg2", "allow_unsafe_locale": True, "args": {"dbname": os.environ["PGDATABASE"]}},
}
Path("synapse.yaml").write_text(json.dumps(CONFIG))
LOG = Path("synapse.log")


def api(method: str, path: str, token: str = "", **body: Any) -> Any:
    connection = HTTPConnection("localhost")
    with socket.socket(socket.AF_UNIX) as connection.sock:
        connection.sock.connect(SOCKET)
        headers = {"X-Forwarded-For": "127.0.0.1"} | ({"Authorization": f"Bearer {token}"} if token else {})
        connection.request(method, f"/_matrix/client/v3/{path}", json.dumps(body), headers)
        response = connection.getresponse()
        reply = json.load(response)
    equal(response.status, 200, reply)
    return reply


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 180
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(LOG.read_text()[-4000:])
        time.sleep(0.5)


@contextmanager
def homeserver() -> Iterator[None]:
    command = [sys.executable, "-m", "synapse.app.homeserver", "-c", "synapse.yaml"]
    subprocess.check_call([*command, "--generate-keys"])
    Path(SOCKET).unlink(missing_ok=True)
    with LOG.open("a") as log, subprocess.Popen(command, stdout=log, stderr=log) as server:
        try:
            wait_until(lambda: server.poll() is not None or Path(SOCKET).exists())
            equal(server.poll(), None, LOG.read_text()[-4000:])
            yield
        finally:
            server.terminate()


def register(name: str) -> str:
    return str(api("POST", "register", username=name, password=name, auth={"type": "m.login.dummy"})["access_token"])


def bodies(events: list[Any]) -> list[str]:
    return [event["content"]["body"] for event in events if "body" in event["content"]]


TEXTS = ["The trains are running", "See you at noon"]

with homeserver():
    with step("migrations and background updates"), psycopg.connect(URL, autocommit=True) as db:
        wait_until(lambda: not db.execute("SELECT 1 FROM background_updates").fetchall())

    with step("users and rooms"):
        ann, bob = register("ann"), register("bob")
        room = api("POST", "createRoom", ann, invite=["@bob:localhost"])["room_id"]
        api("POST", f"join/{room}", bob)

    with step("messages, sync and receipts"):
        since = api("GET", "sync", bob)["next_batch"]
        for n, text in enumerate(TEXTS):
            sent = api("PUT", f"rooms/{room}/send/m.room.message/{n}", ann, msgtype="m.text", body=text)
        equal(bodies(api("GET", f"sync?since={since}", bob)["rooms"]["join"][room]["timeline"]["events"]), TEXTS)
        api("POST", f"rooms/{room}/receipt/m.read/{sent['event_id']}", bob)

    with step("search of messages and users"):
        found = api("POST", "search", bob, search_categories={"room_events": {"search_term": "train runs"}})
        equal(bodies([r["result"] for r in found["search_categories"]["room_events"]["results"]]), TEXTS[:1])
        wait_until(lambda: api("POST", "user_directory/search", bob, search_term="ann")["results"])

with step("restart"), homeserver():
    equal(bodies(api("GET", f"rooms/{room}/messages?dir=b", bob)["chunk"]), TEXTS[::-1])

with step("no database error in its log"):
    equal([line for line in LOG.read_text().splitlines() if line.startswith("psycopg2.")], [])
