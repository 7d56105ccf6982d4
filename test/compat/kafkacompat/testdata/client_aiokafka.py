"""Performs a task with aiokafka: see doc.go."""

import asyncio
import sys
from typing import Any

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition  # type: ignore[import-untyped]
from aiokafka.admin import AIOKafkaAdminClient, NewPartitions, NewTopic  # type: ignore[import-untyped]
from aiokafka.admin.config_resource import ConfigResource, ConfigResourceType  # type: ignore[import-untyped]

from task import LACKS, RECORDS, Task, expect, input_end, pair, say


async def send(producer: AIOKafkaProducer, topic: str, prefix: str, count: int) -> None:
    sent = []
    for i in range(count):
        key, value, headers = pair(i, prefix)
        sent.append(await producer.send(topic, value, key, headers=headers))
    await asyncio.gather(*sent)


async def produce(t: Task) -> None:
    settings: dict[str, Any] = dict(t.settings(codec="compression_type"))
    if "acks" in t.set:
        settings["acks"] = "all" if t.set["acks"] == "all" else int(t.set["acks"])
    if "idempotent" in t.set:
        settings["enable_idempotence"] = True
    async with AIOKafkaProducer(bootstrap_servers=t.servers, **settings) as producer:
        await send(producer, t.topic, "key", RECORDS)


def hear(record: Any) -> None:
    say(record.partition, record.offset, record.timestamp, record.key, record.value, list(record.headers))


async def consume(t: Task) -> None:
    isolation = "read_committed" if t.set.get("isolation") == "committed" else "read_uncommitted"
    async with AIOKafkaConsumer(
        t.topic, bootstrap_servers=t.servers, isolation_level=isolation, auto_offset_reset="earliest"
    ) as consumer:
        for _ in range(int(t.set["count"])):
            hear(await consumer.getone())


async def group(t: Task) -> None:
    if t.set.get("protocol") == "consumer":
        sys.exit(LACKS)
    explicit = "commit" in t.set
    settings = {"group_id": t.set["group"], "auto_offset_reset": "earliest", "enable_auto_commit": not explicit}
    end = input_end()
    async with AIOKafkaConsumer(t.topic, bootstrap_servers=t.servers, **settings) as consumer:
        while not end.is_set():
            polled = await consumer.getmany(timeout_ms=100)
            for records in polled.values():
                for record in records:
                    hear(record)
            if polled and explicit:
                await consumer.commit()


async def lookup(t: Task) -> None:
    async with AIOKafkaConsumer(bootstrap_servers=t.servers) as consumer:
        at = TopicPartition(t.topic, 0)
        print("offset", (await consumer.offsets_for_times({at: int(t.set["time"])}))[at].offset)


async def admin(t: Task) -> None:
    a = AIOKafkaAdminClient(bootstrap_servers=t.servers)
    await a.start()
    await a.create_topics([NewTopic(t.topic, 2, 1, topic_configs={"retention.ms": "3600000"})])
    await a.create_partitions({t.topic: NewPartitions(3)})
    await eventually(a, t.topic, 3)
    await a.alter_configs([ConfigResource(ConfigResourceType.TOPIC, t.topic, configs={"retention.ms": "7200000"})])
    (described,) = await a.describe_configs([ConfigResource(ConfigResourceType.TOPIC, t.topic)])
    values = {entry[0]: entry[1] for entry in described.resources[0][4]}
    expect(values["retention.ms"], "7200000", "retention.ms")
    await a.delete_topics([t.topic])
    await eventually(a, t.topic, 0)
    await a.close()


async def eventually(a: AIOKafkaAdminClient, topic: str, partitions: int) -> None:
    """Waits until a topic has the given number of partitions."""
    got = -1
    for _ in range(100):
        got = len((await a.describe_topics([topic]))[0]["partitions"]) if topic in await a.list_topics() else 0
        if got == partitions:
            return
        await asyncio.sleep(0.1)
    expect(got, partitions, "the number of partitions")


async def transact(t: Task) -> None:
    async with AIOKafkaProducer(bootstrap_servers=t.servers, transactional_id=t.set["id"]) as producer:
        for end in ("committed", "aborted", "committed"):
            await producer.begin_transaction()
            await send(producer, t.topic, end, 10)
            if end == "committed":
                await producer.commit_transaction()
            else:
                await producer.abort_transaction()


if __name__ == "__main__":
    task = Task()
    tasks = {
        "produce": produce,
        "consume": consume,
        "group": group,
        "lookup": lookup,
        "admin": admin,
        "transact": transact,
    }
    asyncio.run(tasks[task.name](task))
