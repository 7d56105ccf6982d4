"""Runs jobs with Procrastinate, whose queue consists of functions and triggers."""

import asyncio

import procrastinate

from steps import URL, equal, raises, step

app = procrastinate.App(connector=procrastinate.PsycopgConnector(conninfo=URL))
seen: asyncio.Queue[int] = asyncio.Queue()


async def record(n: int) -> None:
    seen.put_nowait(n)
    if n < 0:
        raise ValueError(n)


task = app.task(name="record", retry=1)(record)


async def work() -> list[int]:
    await app.run_worker_async(wait=False, concurrency=3)
    return sorted(seen.get_nowait() for _ in range(seen.qsize()))


async def main() -> None:
    with step("schema"):
        await app.schema_manager.apply_schema_async()

    with step("concurrent jobs"):
        await task.batch_defer_async(*({"n": n} for n in range(10)))
        equal(await work(), list(range(10)))

    with step("retries"):
        await task.defer_async(n=-1)
        equal(await work() + await work(), [-1, -1])
        equal([job.attempts for job in await app.job_manager.list_jobs_async(status="failed")], [2])

    with step("queueing locks and cancellation"):
        job = await task.configure(queueing_lock="one").defer_async(n=1)
        with raises(procrastinate.exceptions.AlreadyEnqueued):
            await task.configure(queueing_lock="one").defer_async(n=2)
        equal(await app.job_manager.cancel_job_by_id_async(job), True)

    with step("statistics and clean-up"):
        equal([(q["succeeded"], q["cancelled"]) for q in await app.job_manager.list_queues_async()], [(10, 1)])
        await app.job_manager.delete_old_jobs(nb_hours=0)
        equal(len(await app.job_manager.list_jobs_async()), 2)

    with step("notification of an idle worker"):
        worker = asyncio.create_task(app.run_worker_async(fetch_job_polling_interval=3600))
        async with asyncio.timeout(60):
            for n in range(3):
                while seen.empty() or seen.get_nowait() != n:  # the worker may not be listening yet
                    if seen.empty():
                        await task.defer_async(n=n)
                        await asyncio.sleep(0.3)
        worker.cancel()
        await asyncio.wait([worker])


async def connected() -> None:
    async with app.open_async():
        await main()


asyncio.run(connected())
