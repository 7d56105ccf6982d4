"""Row writes, and reads by key."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Mapping
from urllib.parse import quote

from .arguments import is_one_row
from .batcher import Batcher
from .error import KalamError
from .result import Written
from .transport import Request, Transport
from .values import Row, decode, key_text, plain, typed
from .writer import BUFFER_SIZE, LINGER, Writer


class Table:
    """Reads and writes the rows of a table. Writes take a mapping, a dataclass, or several of them.

    Each write takes effect once, however often it has to be sent. idempotency_key is the name under
    which the server remembers it, a random one by default; with an empty one it is sent only once.
    atomic stores all rows or none, however many.
    """

    def __init__(
        self, transport: Transport, namespace: str, name: str, wrote: Callable[[str], None],
        at_least: Callable[[str | None], str | None],
    ) -> None:  # fmt: skip
        self._transport, self._wrote, self._at_least = transport, wrote, at_least
        self._target = {"type": "rows", "namespace": namespace, "table": name}
        self._path = f"/v1/tables/{quote(namespace, safe='')}/{quote(name, safe='')}/rows"

    def read(self, key: object, *, version: bool = False, at_least: str | None = None) -> Row | None:
        """Return the row with a key, which is a tuple if it has several columns, or None.

        With version the row has its version as "_version". A write of that row then fails if the
        row was changed meanwhile.
        """
        values = key if isinstance(key, (tuple, list)) else [key]
        path = "/".join(quote(key_text(v), safe="") for v in values)
        path = f"{self._path}/{path}?columns=true&base64=true"
        if position := self._at_least(at_least):
            path += f"&at_least={quote(position, safe='')}"
        try:
            reply = decode(self._transport.send(Request(self._transport.session, path)).body)
        except KalamError as error:
            if error.code == "key_not_found":
                return None
            raise
        row = typed(reply["columns"])(reply["row"])
        return {**row, "_version": reply["version"]} if version else row

    def insert(self, rows: object, *, idempotency_key: str | None = None, atomic: bool | None = None) -> Written:
        """Store new rows. It fails if a key exists already."""
        return self._write("insert", rows, idempotency_key, atomic)

    def upsert(self, rows: object, *, idempotency_key: str | None = None, atomic: bool | None = None) -> Written:
        """Store rows, in place of those with the same keys."""
        return self._write("upsert", rows, idempotency_key, atomic)

    def patch(self, rows: object, *, idempotency_key: str | None = None, atomic: bool | None = None) -> Written:
        """Change the columns that rows name beside their key, and keep the others."""
        return self._write("patch", rows, idempotency_key, atomic)

    def delete(self, keys: object, *, idempotency_key: str | None = None, atomic: bool | None = None) -> Written:
        """Remove the rows with these keys."""
        return self._write("delete", keys, idempotency_key, atomic)

    def writer(self, *, linger: float = LINGER, buffer_size: int = BUFFER_SIZE) -> Writer:
        """Return a writer that inserts rows as the current user, without waiting for each reply.

        linger is for how many seconds a row may wait for others to share its request. buffer_size
        is the size in bytes of the unacknowledged rows at which append waits.
        """
        session, path = self._transport.session, f"{self._path}?mode=insert"
        key = (os.getpid(), path)
        if key not in session.batchers:
            session.batchers.setdefault(key, Batcher(self._transport, session, path, self._wrote))
        return Writer(session.batchers[key], linger, buffer_size)

    def _write(self, mode: str, rows: object, key: str | None, atomic: bool | None) -> Written:
        several = isinstance(rows, Iterable) and not isinstance(rows, (Mapping, str, bytes))
        body = [plain(row) for row in rows] if several else plain(rows)  # type: ignore[attr-defined]
        if several and is_one_row(rows, body):
            body = plain(rows)
        path = f"{self._path}?mode={mode}" + ("" if atomic is None else f"&atomic={str(atomic).lower()}")
        target = {**self._target, "mode": mode, "atomic": atomic} if isinstance(atomic, bool | None) else None
        reply = self._transport.post(path, body, key, writes=True, target=target)
        self._wrote(reply["position"])
        generated = map(typed(reply.get("generated_columns", [])), reply.get("generated", []))
        return Written(reply["row_count"], reply["position"], list(generated))
