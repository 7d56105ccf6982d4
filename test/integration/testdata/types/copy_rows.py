"""Writes rows with the generated types, and prints the rows that the client returns as a module."""

import sys
from typing import cast

import db
from kalam_link import Client

incomplete: db.EventsInsert = {"note": "x"}  # type: ignore[typeddict-item]
with_null: db.EventsInsert = {"cart": "x", "at": None}  # type: ignore[typeddict-item]

client = Client(sys.argv[1])
client.table("events").insert(db.EventsInsert(cart="python"))
for row in cast(list[db.EveryRow], client.query("SELECT * FROM every WHERE id < 100").rows):
    new: db.EveryInsert = {**row, "id": row["id"] + 300}
    client.table("every").insert(new)

print("import datetime, db; from decimal import Decimal; from math import inf, nan; from uuid import UUID")
for table, name in {"every": "Every", "lists": "Lists", "computed": "Computed", "odd_names": "OddNames"}.items():
    print(f"{table}: list[db.{name}Row] = {client.query(f'SELECT * FROM {table}').rows!a}")
