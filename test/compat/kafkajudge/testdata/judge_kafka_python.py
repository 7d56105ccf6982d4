"""Consumes in a group with kafka-python until killed, printing reads and commits: see doc.go."""

import logging
import sys

from kafka import KafkaConsumer  # type: ignore[import-untyped]
from kafka.errors import KafkaError  # type: ignore[import-untyped]


def commit(consumer: KafkaConsumer) -> bool:
    """Commits the current position. A failed commit is retried after rejoining the group."""
    try:
        offsets = {at.partition: consumer.position(at) for at in consumer.assignment()}
        say("committing", offsets)
        consumer.commit()
    except KafkaError as error:
        print(repr(error), file=sys.stderr, flush=True)
        return False
    say("committed", offsets)
    return bool(offsets)


def say(what: str, offsets: dict[int, int]) -> None:
    for partition, offset in offsets.items():
        print(what, partition, offset, flush=True)


def main(servers: str, topic: str, group: str) -> None:
    logging.basicConfig(level=logging.INFO)
    consumer = KafkaConsumer(
        topic,
        bootstrap_servers=servers.split(","),
        group_id=group,
        enable_auto_commit=False,
        auto_offset_reset="earliest",
        max_poll_records=20,
    )
    committed = True
    while True:
        # With this short timeout, polls often return during a join, which must be harmless.
        for records in consumer.poll(timeout_ms=5).values():
            for record in records:
                print("record", record.partition, record.offset, record.key.decode(), flush=True)
                committed = False
        committed = committed or commit(consumer)


if __name__ == "__main__":
    main(*sys.argv[1:])
