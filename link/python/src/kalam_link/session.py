"""What a client does on behalf of one user."""

from __future__ import annotations

import contextlib
import contextvars
import socket
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

from .connections import interrupt
from .error import KalamError, TokenError
from .order import WriteOrder
from .scope import Cancelled, Signal, check_cancelled, on_cancel

if TYPE_CHECKING:
    from .batcher import Batcher


def _trimmed(token: str) -> str:
    """Return a token without the white space around it. The error of http.client would show it."""
    token = token.strip()
    if not token.isprintable():
        raise ValueError("the token contains a line break or another control character")
    if max(token, default="") > "\xff":
        raise ValueError("the token contains a character outside Latin-1")
    return token


class Tokens:
    """The bearer tokens of a function. The last one is used until the server refuses it."""

    def __init__(self, source: Callable[[], str], timeout: float, check: Callable[[], None]) -> None:
        self._source, self._timeout, self._check = source, timeout, check
        self.last = ""
        self._changed = threading.Condition()
        self._busy_until = 0.0  # until when others wait for the call in progress

    def other(self, used: str = "", stop: Callable[[], bool] | None = None) -> str:
        """Return another token than the one used. All who ask for it at once get the same.

        If a call of the function exceeds the timeout, the next caller calls it again. With stop it
        runs in a thread of its own, and the caller waits only until stop returns true.
        """
        with self._changed:
            while self.last in ("", used) and self._wait(self._busy_until, stop):
                pass
            if self.last not in ("", used):
                return self.last
            deadline = self._busy_until = time.monotonic() + self._timeout
        try:
            # The function may fail in another thread because it depends on the caller's.
            return (stop and self._call_detached(deadline, stop)) or self._call()
        finally:
            with self._changed:
                if self._busy_until == deadline:
                    self._busy_until = 0.0
                self._changed.notify_all()

    def _call(self) -> str:
        try:
            token = self.last = _trimmed(str(self._source() or ""))
        except Exception as error:
            raise TokenError(error) from error
        return token

    def _call_detached(self, deadline: float, stop: Callable[[], bool]) -> str:
        """Call the function in a new thread. Return an empty token if it fails."""
        results: list[str] = []

        def call() -> None:
            token = ""
            with contextlib.suppress(TokenError, Cancelled):
                token = self._call()
            results.append(token)
            self.wake()

        threading.Thread(target=contextvars.copy_context().run, args=(call,), daemon=True).start()
        with self._changed:
            while not results:
                if not self._wait(deadline, stop):
                    raise TokenError(TimeoutError("timed out waiting for a new token"))
        return results[0]

    def _wait(self, deadline: float, stop: Callable[[], bool] | None) -> bool:
        """Wait for a change. Return false if the deadline has passed."""
        self._check()
        if stop and stop():
            raise TokenError(InterruptedError("the live query is closed"))
        if (left := deadline - time.monotonic()) > 0:
            with on_cancel(self.wake):
                self._changed.wait(left)
        return left > 0

    def wake(self) -> None:
        """Make those who wait for a token check whether they should go on."""
        with self._changed:
            self._changed.notify_all()

    def are_late(self, error: Exception) -> bool:
        """Report whether error means that the function has no token yet, or an expired one."""
        return isinstance(error, KalamError) and error.status == 401 and (not self.last or "expired" in error.message)


class Session:
    """The credentials and the requests of one user. Safe for several threads.

    A request keeps the session in which it was made, so it is never sent with the credentials of
    the next user.
    """

    def __init__(self, headers: dict[str, str], token: str | Callable[[], str] | None, timeout: float) -> None:
        if token is not None and not isinstance(token, str) and not callable(token):
            raise TypeError(f"a token is a str or a function that returns one, not {type(token).__name__}")
        self.headers = {**headers, "Authorization": f"Bearer {_trimmed(token)}"} if isinstance(token, str) else headers
        self.token = token
        self.tokens = Tokens(token, timeout, self.check) if callable(token) else None
        self.writes = WriteOrder()
        self.batchers: dict[tuple[int, str], Batcher] = {}  # by process and path
        self.worker = ThreadPoolExecutor(1, "kalam-link")  # its thread starts with the first call
        self.ended = False
        self._end = Signal()

    def end(self) -> None:
        """Make all requests and the connections of all live queries fail."""
        self.ended = True
        self.writes.release()
        if self.tokens:
            self.tokens.wake()
        self._end.send()

    def check(self) -> None:
        """Raise the error user_changed if the session has ended, or Cancelled."""
        check_cancelled()
        if self.ended:
            message = "the user changed before the request was answered"
            hint = "a write that was already sent may have been applied"
            raise KalamError({"code": "user_changed", "message": message, "hint": hint}, 0)

    def using(self, sock: socket.socket) -> contextlib.AbstractContextManager[None]:
        """Interrupt a socket if the session ends or the call is cancelled while it is in use."""
        return self._ending(lambda: interrupt(sock))

    def sleep(self, seconds: float, wake: threading.Event) -> None:
        """Wait for so long, until wake is set, or until the session ends, which sets it."""
        with self._ending(wake.set):
            wake.wait(seconds)

    @contextlib.contextmanager
    def _ending(self, wake: Callable[[], None]) -> Iterator[None]:
        with self._end.calling(wake), on_cancel(wake):
            self.check()
            yield
