"""Performs a task with kafka-python: see doc.go."""

import sys
import time
from typing import Any

from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition  # type: ignore[import-untyped]
from kafka.admin import ConfigResource, ConfigResourceType, NewPartitions, NewTopic  # type: ignore[import-untyped]

from task import LACKS, RECORDS, Task, expect, input_end, pair, say


def send(producer: KafkaProducer, topic: str, prefix: str, count: int) -> None:
    sent = []
    for i in range(count):
        key, value, headers = pair(i, prefix)
        sent.append(producer.send(topic, value, key, headers))
    for future in sent:
        future.get(timeout=20)


def produce(t: Task) -> None:
    settings: dict[str, Any] = dict(t.settings(codec="compression_type"))
    if "acks" in t.set:
        settings["acks"] = "all" if t.set["acks"] == "all" else int(t.set["acks"])
        # Idempotence is enabled by default, but requires acks=all.
        settings["enable_idempotence"] = t.set["acks"] == "all"
    if "idempotent" in t.set:
        settings["enable_idempotence"] = True
    producer = KafkaProducer(bootstrap_servers=t.servers, **settings)
    send(producer, t.topic, "key", RECORDS)
    producer.close()


def hear(record: Any) -> None:
    say(record.partition, record.offset, record.timestamp, record.key, record.value, record.headers)


def consume(t: Task) -> None:
    isolation = "read_committed" if t.set.get("isolation") == "committed" else "read_uncommitted"
    consumer = KafkaConsumer(bootstrap_servers=t.servers, isolation_level=isolation)
    partitions = [TopicPartition(t.topic, p) for p in consumer.partitions_for_topic(t.topic)]
    consumer.assign(partitions)
    consumer.seek_to_beginning(*partitions)
    for _ in range(int(t.set["count"])):
        hear(next(consumer))
    consumer.close()


def group(t: Task) -> None:
    if t.set.get("protocol") == "consumer":
        sys.exit(LACKS)
    explicit = "commit" in t.set
    consumer = KafkaConsumer(
        t.topic,
        bootstrap_servers=t.servers,
        group_id=t.set["group"],
        auto_offset_reset="earliest",
        enable_auto_commit=not explicit,
    )
    end = input_end()
    while not end.is_set():
        polled = consumer.poll(timeout_ms=100)
        for records in polled.values():
            for record in records:
                hear(record)
        if polled and explicit:
            consumer.commit()
    consumer.close()


def lookup(t: Task) -> None:
    consumer = KafkaConsumer(bootstrap_servers=t.servers)
    at = TopicPartition(t.topic, 0)
    print("offset", consumer.offsets_for_times({at: int(t.set["time"])})[at].offset)


def admin(t: Task) -> None:
    a = KafkaAdminClient(bootstrap_servers=t.servers)
    a.create_topics([NewTopic(t.topic, 2, 1, topic_configs={"retention.ms": "3600000"})])
    a.create_partitions({t.topic: NewPartitions(3)})
    eventually(a, t.topic, 3)
    a.alter_configs([ConfigResource(ConfigResourceType.TOPIC, t.topic, configs={"retention.ms": "7200000"})])
    described = a.describe_configs([ConfigResource(ConfigResourceType.TOPIC, t.topic)])
    expect(described["topic"][t.topic]["retention.ms"]["value"], "7200000", "retention.ms")
    a.delete_topics([t.topic])
    eventually(a, t.topic, 0)


def eventually(a: KafkaAdminClient, topic: str, partitions: int) -> None:
    """Waits until a topic has the given number of partitions."""
    got = -1
    for _ in range(100):
        got = len(a.describe_topics([topic])[0]["partitions"]) if topic in a.list_topics() else 0
        if got == partitions:
            return
        time.sleep(0.1)
    expect(got, partitions, "the number of partitions")


def transact(t: Task) -> None:
    producer = KafkaProducer(bootstrap_servers=t.servers, transactional_id=t.set["id"])
    producer.init_transactions()
    for end in ("committed", "aborted", "committed"):
        producer.begin_transaction()
        send(producer, t.topic, end, 10)
        if end == "committed":
            producer.commit_transaction()
        else:
            producer.abort_transaction()
    producer.close()


if __name__ == "__main__":
    task = Task()
    {"produce": produce, "consume": consume, "group": group, "lookup": lookup, "admin": admin, "transact": transact}[
        task.name
    ](task)
