"""Stores aggregates with the eventsourcing library, with and without its database functions."""

import os
from threading import Timer

from eventsourcing.application import Application
from eventsourcing.domain import Aggregate
from eventsourcing.persistence import IntegrityError

from steps import equal, raises, step


class Account(Aggregate):
    balance = 0

    class Credited(Aggregate.Event):
        amount: int

        def apply(self, account: "Account") -> None:
            account.balance += self.amount

    def credit(self, amount: int) -> "Account":
        self.trigger_event(self.Credited, amount=amount)
        return self


def bank(name: str, functions: str) -> Application:
    env = {f"POSTGRES_{key}": os.environ[f"PG{key}"] for key in ("HOST", "PORT", "USER", "PASSWORD")}
    env |= {"PERSISTENCE_MODULE": "eventsourcing.postgres", "POSTGRES_DBNAME": os.environ["PGDATABASE"]}
    env |= {"POSTGRES_ENABLE_DB_FUNCTIONS": functions, "IS_SNAPSHOTTING_ENABLED": "y"}
    return type(name, (Application,), {})(env=env)


def use(app: Application) -> None:
    account = Account().credit(5)
    app.save(account)
    stale = app.repository.get(account.id)
    app.take_snapshot(account.id)
    app.save(account.credit(7))
    with raises(IntegrityError):
        app.save(stale.credit(1))
    equal(app.repository.get(account.id).balance, 12)
    equal([n.originator_version for n in app.notification_log.select(1, 10)], [1, 2, 3])
    app.close()


with step("events, snapshots and conflicts"):
    use(bank("Plain", "n"))

with step("the same through functions"):
    use(bank("Stored", "y"))

with step("subscriptions"):
    reopened = bank("Stored", "y")
    with reopened.recorder.subscribe(gt=2) as events:
        equal(next(events).originator_version, 3)
        added = Account()
        Timer(0.5, reopened.save, [added]).start()
        equal(next(events).originator_id, added.id)
    reopened.close()
