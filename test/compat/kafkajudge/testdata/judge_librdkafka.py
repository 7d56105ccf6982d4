"""Consumes in a group with librdkafka until killed, printing reads and commits: see doc.go."""

import sys

from confluent_kafka import Consumer, KafkaException


def commit(consumer: Consumer) -> bool:
    """Commits the current position. A failed commit is retried after rejoining the group."""
    try:
        # A partition that was not read since its assignment has no position to commit.
        offsets = {at.partition: at.offset for at in consumer.position(consumer.assignment()) if at.offset >= 0}
        if not offsets:
            return True
        say("committing", offsets)
        consumer.commit(asynchronous=False)
    except KafkaException as error:
        print(error, file=sys.stderr, flush=True)
        return False
    say("committed", offsets)
    return True


def say(what: str, offsets: dict[int, int]) -> None:
    for partition, offset in offsets.items():
        print(what, partition, offset, flush=True)


def main(servers: str, topic: str, group: str) -> None:
    consumer = Consumer(
        {
            "bootstrap.servers": servers,
            "group.id": group,
            "enable.auto.commit": False,
            "auto.offset.reset": "earliest",
        }
    )
    consumer.subscribe([topic])
    committed = True
    while True:
        for record in consumer.consume(num_messages=20, timeout=0.2):
            if record.error():
                print(record.error(), file=sys.stderr, flush=True)
                continue
            print("record", record.partition(), record.offset(), (record.key() or b"").decode(), flush=True)
            committed = False
        committed = committed or commit(consumer)


if __name__ == "__main__":
    main(*sys.argv[1:])
