"""Keeps the runs, events and schedules of a Dagster instance in the database."""

import json
from pathlib import Path
from queue import Queue

import dagster

from steps import URL, equal, step

storage = {"postgres": {"postgres_url": URL.replace("postgresql:", "postgresql+psycopg2:")}}
Path("dagster.yaml").write_text(json.dumps({"storage": storage, "telemetry": {"enabled": False}}))


def prices() -> list[int]:
    return [3, 4]


def total(prices: list[int]) -> int:
    return sum(prices)


assets = [dagster.asset(prices), dagster.asset(total)]

with step("migrations"):
    instance = dagster.DagsterInstance.from_config(".")
    instance.upgrade()

with step("runs and assets"):
    runs = [dagster.materialize(assets, instance=instance, tags={"round": str(n)}).run_id for n in range(2)]
    found = instance.get_runs(dagster.RunsFilter(tags={"round": "1"}))
    equal([(run.run_id, run.is_success) for run in found], [(runs[1], True)])
    equal(instance.get_latest_materialization_event(dagster.AssetKey("total")).run_id, runs[1])
    equal(instance.get_run_stats(runs[0]).steps_succeeded, 2)

with step("watching events"):
    messages: Queue[str] = Queue()
    cursor = instance.get_records_for_run(runs[1]).cursor
    instance.watch_event_logs(runs[1], cursor, lambda event, _: messages.put(event.message))
    instance.report_engine_event("late", found[0])
    equal(messages.get(timeout=60), "late")

with step("concurrency slots"):
    log = instance.event_log_storage
    log.set_concurrency_slots("pool", 1)
    equal([log.claim_concurrency_slot("pool", run, "total").is_claimed for run in runs], [True, False])

with step("deletion"):
    instance.delete_run(runs[0])
    instance.wipe_assets([dagster.AssetKey("prices")])
    equal((instance.get_runs_count(), instance.all_asset_keys()), (1, [dagster.AssetKey("total")]))
    instance.dispose()
