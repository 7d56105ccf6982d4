"""The client of Kalam, the event-sourced streaming database: queries, writes and live queries.

client = Client("http://127.0.0.1:2900")
client.table("app.messages").insert({"id": 1, "room": "lobby", "body": "hello"})
for row in client.query("SELECT * FROM app.messages"):
    print(row["body"])
"""

from .asyncclient import AsyncClient, AsyncEventTable, AsyncTable, AsyncTransaction
from .asyncsubscription import AsyncSubscription
from .auth import Login
from .client import Client, Column, Result, Table, Written
from .error import Conflict, KalamError, WriterError
from .events import Delete, Event, Initial, Insert, Progress, Ready, Reset, Row, Update
from .eventtable import EventTable
from .live import AsyncLiveRows, LiveRows
from .liveresult import Snapshot
from .subscription import Subscription
from .transaction import Transaction
from .worker import Effect
from .writer import AsyncWriter, Writer

__all__ = [
    "AsyncClient",
    "AsyncEventTable",
    "AsyncLiveRows",
    "AsyncSubscription",
    "AsyncTable",
    "AsyncTransaction",
    "AsyncWriter",
    "Client",
    "Column",
    "Conflict",
    "Delete",
    "Effect",
    "Event",
    "EventTable",
    "Initial",
    "Insert",
    "KalamError",
    "LiveRows",
    "Login",
    "Progress",
    "Ready",
    "Reset",
    "Result",
    "Row",
    "Snapshot",
    "Subscription",
    "Table",
    "Transaction",
    "Update",
    "Writer",
    "WriterError",
    "Written",
]
