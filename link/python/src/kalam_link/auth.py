"""Sign-up and the sessions of users."""

from __future__ import annotations

import itertools
import json
import secrets
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from .error import KalamError
from .liveset import LiveSet
from .transport import Request, Transport
from .values import encode


@dataclass(frozen=True)
class Login:
    """The session of a signed-in user."""

    user: str
    refresh_token: str = field(repr=False)
    """Resumes the session in another client or process. Protect it like a password."""


class _Refresher:
    """The token function of a session."""

    def __init__(self, transport: Transport, login: Login) -> None:
        self._transport = transport
        self.login: Login | None = login  # None: the server has ended the session

    def __call__(self) -> str:
        return self.fetch(self._transport.attempt)  # the caller retries

    def fetch(self, send: Callable[[Request], Any]) -> str:
        if login := self.login:
            try:
                reply = send(_request(self._transport, "refresh", refresh_token=login.refresh_token))
                return str(json.loads(reply.body)["token"])
            except KalamError as error:
                if error.code != "unauthorized":
                    raise
                self.login = None
        raise KalamError({"code": "unauthorized", "message": "the session has ended", "hint": "sign in again"}, 401)


def _request(transport: Transport, action: str, **body: str) -> Request:
    key, interactive = secrets.token_hex(16), "password" in body
    return Request(transport.without_credentials, f"/v1/auth/{action}", encode(body), key, interactive=interactive)


class Auth:
    """Changes the user of a client. The lock of the live results makes each change atomic."""

    def __init__(self, transport: Transport, live: LiveSet) -> None:
        self._transport, self._live = transport, live
        self._ending: set[str] = set()  # the refresh tokens that are not revoked yet
        self._calls = itertools.count(1)  # numbers the changes of user as they are requested
        self._decided = 0  # the latest of them that has taken effect

    @property
    def login(self) -> Login | None:
        source = self._transport.current.token
        return source.login if isinstance(source, _Refresher) else None

    def set_token(self, token: str | Callable[[], str] | None, first: str = "", call: int = 0) -> None:
        with self._live.lock:
            if self._transport.set_token(token, first):
                self._decided = call or next(self._calls)
                self._live.change_user()

    def prepare(self, action: str, **body: str) -> Callable[[], Login]:
        """Return a function that starts a session, unless a later change of user overtakes it."""
        with self._live.lock:
            self._transport.session.check()
            call = next(self._calls)

        def start() -> Login:
            reply = json.loads(self._transport.send(_request(self._transport, action, **body)).body)
            login = Login(reply["user"], reply["refresh_token"])
            with self._live.lock:
                if call > self._decided:
                    self.set_token(_Refresher(self._transport, login), reply["token"], call)
                    return login
            if action != "refresh":  # a resumed session may be in use elsewhere
                self._ending.add(login.refresh_token)
            raise KalamError({"code": "user_changed", "message": "a later change of user has replaced this one"}, 0)

        return start

    def refresh(self) -> None:
        session = self._transport.session
        if not session.tokens or not isinstance(session.token, _Refresher):
            raise KalamError({"code": "unauthorized", "message": "no user is signed in"}, 401)
        session.tokens.last = session.token.fetch(self._transport.send)

    def change_password(self, password: str, new_password: str) -> None:
        session = self._transport.session
        session.check()
        if not isinstance(session.token, _Refresher) or not (login := session.token.login):
            raise KalamError({"code": "unauthorized", "message": "no user is signed in"}, 401)
        body = {"refresh_token": login.refresh_token, "password": password, "new_password": new_password}
        self._transport.send(_request(self._transport, "password", **body))

    def become_anonymous(self) -> None:
        with self._live.lock:
            login = self.login
            # Without this token, a server without a password would see root. Unlike a string, a
            # function counts as a change of user even if the client is already signed out.
            self.set_token(lambda: "anonymous")
        if login:
            self._ending.add(login.refresh_token)

    def revoke(self) -> None:
        """End on the server the sessions that become_anonymous has left."""
        for token in self._ending.copy():
            self._transport.send(_request(self._transport, "signout", refresh_token=token))
            self._ending.discard(token)
