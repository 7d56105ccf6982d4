"""The worker loop of a queue."""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from .error import KalamError, may_pass
from .lease import Lease
from .retry import pause
from .values import Row

if TYPE_CHECKING:
    from .client import Client


@dataclass(frozen=True)
class Effect:
    """The SQL that commits together with the acknowledgement of a job."""

    sql: str
    """Statements separated by semicolons, without BEGIN or COMMIT. They share params."""
    params: Sequence[Any] = ()


def _effect_of(result: object) -> Effect:
    if result is None or isinstance(result, Effect):
        return result or Effect("")
    raise TypeError(f"a handler returns an Effect or None, not {type(result).__name__}")


@dataclass
class Worker:
    """Implements Client.work. The name of the queue is quoted."""

    client: Client
    queue: str
    handle: Callable[[Row], Effect | None]
    stop: threading.Event
    retry_delay: float
    on_error: Callable[[Exception], None] | None

    def run(self) -> None:
        failures = 0
        while not self.stop.is_set():
            try:
                # The wait is short because stop cannot interrupt it.
                for job in self.client.query(f"TAKE 1 FROM {self.queue} WAIT '2 seconds'"):
                    self._process(job)
                failures = 0
            except Exception as error:
                if not may_pass(error) and not (isinstance(error, KalamError) and error.status >= 500):
                    raise
                self._report(error)
                self.stop.wait(pause(failures, error))
                failures += 1

    def _process(self, job: Row) -> None:
        lease = Lease(self.client, self.queue, job)
        delay = self.retry_delay * 2 ** min(job["_attempts"] - 1, 10)
        effect = None
        try:
            with lease.renewing(self._report):
                effect = _effect_of(self.handle(job))
            lease.acknowledge(effect.sql, effect.params)
        except Exception as error:
            if effect and isinstance(error, KalamError) and (error.code, error.statement) == ("forbidden", 2):
                raise  # the user cannot acknowledge any job
            self._report(error)
            lease.postpone(delay, error)

    def _report(self, error: Exception) -> None:
        if self.on_error:
            self.on_error(error)
        else:
            logging.getLogger("kalam_link").warning("error in the worker of %s", self.queue, exc_info=error)
