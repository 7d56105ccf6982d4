"""Performs a task with confluent-kafka, which wraps librdkafka: see doc.go."""

import time

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.admin import (  # type: ignore[attr-defined]
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewPartitions,
    NewTopic,
)

from task import RECORDS, Task, expect, input_end, pair, say


def send(producer: Producer, topic: str, prefix: str, count: int) -> None:
    """Produces records, and raises the first delivery error."""
    errors: list[KafkaError] = []

    def delivered(error: KafkaError | None, _: Message) -> None:
        if error is not None:
            errors.append(error)

    for i in range(count):
        key, value, headers = pair(i, prefix)
        producer.produce(topic, value, key, headers=headers, on_delivery=delivered)
    producer.flush()
    if errors:
        raise KafkaException(errors[0])


def produce(t: Task) -> None:
    settings = t.settings(codec="compression.type", acks="acks", idempotent="enable.idempotence")
    send(Producer({"bootstrap.servers": t.servers, **settings}), t.topic, "key", RECORDS)


def hear(message: Message | None) -> int:
    """Prints a record and returns the number of records printed."""
    if message is None:
        return 0
    error = message.error()
    if error:
        raise KafkaException(error)
    at = (message.partition() or 0, message.offset() or 0, message.timestamp()[1])
    headers = message.headers() or []
    say(*at, message.key(), message.value(), list(headers.items()) if isinstance(headers, dict) else headers)
    return 1


def consume(t: Task) -> None:
    isolation = "read_committed" if t.set.get("isolation") == "committed" else "read_uncommitted"
    consumer = Consumer({"bootstrap.servers": t.servers, "group.id": "none", "isolation.level": isolation})
    partitions = consumer.list_topics(t.topic).topics[t.topic].partitions
    consumer.assign([TopicPartition(t.topic, p, 0) for p in partitions])
    left = int(t.set["count"])
    while left > 0:
        left -= hear(consumer.poll(1))
    consumer.close()


def group(t: Task) -> None:
    settings: dict[str, str | bool] = {
        **t.settings(group="group.id", protocol="group.protocol"),
        "auto.offset.reset": "earliest",
    }
    explicit = "commit" in t.set
    if explicit:
        settings["enable.auto.commit"] = False
    consumer = Consumer({"bootstrap.servers": t.servers, **settings})
    consumer.subscribe([t.topic])
    end = input_end()
    while not end.is_set():
        if hear(consumer.poll(0.1)) and explicit:
            consumer.commit(asynchronous=False)
    consumer.close()


def lookup(t: Task) -> None:
    consumer = Consumer({"bootstrap.servers": t.servers, "group.id": "none"})
    (found,) = consumer.offsets_for_times([TopicPartition(t.topic, 0, int(t.set["time"]))], timeout=10)
    print("offset", found.offset)


def admin(t: Task) -> None:
    a = AdminClient({"bootstrap.servers": t.servers})
    a.create_topics([NewTopic(t.topic, 2, 1, config={"retention.ms": "3600000"})])[t.topic].result()
    a.create_partitions([NewPartitions(t.topic, 3)])[t.topic].result()
    eventually(a, t.topic, 3)
    resource = ConfigResource(ConfigResource.Type.TOPIC, t.topic)
    entry = ConfigEntry("retention.ms", "7200000", incremental_operation=AlterConfigOpType.SET)
    changed = ConfigResource(ConfigResource.Type.TOPIC, t.topic, incremental_configs=[entry])
    a.incremental_alter_configs([changed])[changed].result()
    expect(a.describe_configs([resource])[resource].result()["retention.ms"].value, "7200000", "retention.ms")
    a.delete_topics([t.topic])[t.topic].result()
    eventually(a, t.topic, 0)


def eventually(a: AdminClient, topic: str, partitions: int) -> None:
    """Waits until a topic has the given number of partitions."""
    got = -1
    for _ in range(100):
        topics = a.list_topics(timeout=10).topics
        got = len(topics[topic].partitions) if topic in topics else 0
        if got == partitions:
            return
        time.sleep(0.1)
    expect(got, partitions, "the number of partitions")


def transact(t: Task) -> None:
    producer = Producer({"bootstrap.servers": t.servers, **t.settings(id="transactional.id")})
    producer.init_transactions()
    for end in ("committed", "aborted", "committed"):
        producer.begin_transaction()
        send(producer, t.topic, end, 10)
        if end == "committed":
            producer.commit_transaction()
        else:
            producer.abort_transaction()


if __name__ == "__main__":
    task = Task()
    {"produce": produce, "consume": consume, "group": group, "lookup": lookup, "admin": admin, "transact": transact}[
        task.name
    ](task)
