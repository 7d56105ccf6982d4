"""What a client does on behalf of one user."""

from __future__ import annotations

import contextlib
import socket
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

from .connections import interrupt
from .error import KalamError, TokenError
from .order import WriteOrder


class Tokens:
    """The bearer tokens of a function. The last one is used until the server refuses it."""

    def __init__(self, source: Callable[[], str]) -> None:
        self._source = source
        self.last = ""
        self._lock = threading.Lock()

    def other(self, used: str = "") -> str:
        """Return another token than the one used. All who ask for it at once get the same."""
        if (last := self.last) and last != used:
            return last
        with self._lock:
            if self.last in ("", used):
                try:
                    self.last = self._source() or ""
                except Exception as error:
                    raise TokenError(error) from error
            return self.last

    def are_late(self, error: Exception) -> bool:
        """Report whether error means that the function has no token yet, or an expired one."""
        return isinstance(error, KalamError) and error.status == 401 and (not self.last or "expired" in error.message)


class Session:
    """The credentials and the requests of one user. Safe for several threads.

    A request keeps the session in which it was made, so it is never sent with the credentials of
    the next user.
    """

    def __init__(self, headers: dict[str, str], token: str | Callable[[], str] | None) -> None:
        self.headers = {**headers, "Authorization": f"Bearer {token}"} if isinstance(token, str) else headers
        self.token = token
        self.tokens = Tokens(token) if callable(token) else None
        self.writes = WriteOrder()
        self.worker = ThreadPoolExecutor(1, "kalam-link")  # its thread starts with the first call
        self.ended = False
        self._waits: list[Callable[[], None]] = []  # each ends a wait of another thread

    def end(self) -> None:
        """Make all requests and the connections of all live queries fail."""
        self.ended = True
        self.writes.release()
        for wake in self._waits.copy():
            wake()

    def check(self) -> None:
        """Raise the error user_changed if the session has ended."""
        if self.ended:
            message = "the user changed before the request was answered"
            hint = "a write that was already sent may have been applied"
            raise KalamError({"code": "user_changed", "message": message, "hint": hint}, 0)

    def using(self, sock: socket.socket) -> contextlib.AbstractContextManager[None]:
        """Interrupt a socket if the session ends while it is in use."""
        return self._ending(lambda: interrupt(sock))

    def sleep(self, seconds: float, wake: threading.Event) -> None:
        """Wait for so long, until wake is set, or until the session ends, which sets it."""
        with self._ending(wake.set):
            wake.wait(seconds)

    @contextlib.contextmanager
    def _ending(self, wake: Callable[[], None]) -> Iterator[None]:
        self._waits.append(wake)
        try:
            self.check()
            yield
        finally:
            self._waits.remove(wake)
