"""Writes a row of the table app.orders in each format of the schema registry and reads it back.

    schemas.py SERVERS REGISTRY

The table has the columns id BIGINT, price DECIMAL(10,2) and note TEXT. Every setting that is not
about schemas is the client's default.
"""

import base64
import sys
from decimal import Decimal

from confluent_kafka import Consumer, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.confluent.type import decimal_pb2
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

SERVERS, REGISTRY = sys.argv[1:]
registry = SchemaRegistryClient({"url": REGISTRY})
THE_TABLES = {"auto.register.schemas": False, "use.latest.version": True}

# The schema of a producer-defined class, as the producer would register it automatically.
OWN = """{"type": "record", "name": "com.example.Order", "fields": [
    {"name": "id", "type": "long"}, {"name": "note", "type": ["null", "string"], "default": null}]}"""


def message_class():
    """Builds the class for the table's Protobuf schema, as protoc would."""
    latest = registry.get_latest_version("app.orders.protobuf-value", "serialized")
    file = descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(latest.schema.schema_str))
    file.name = "orders.proto"
    pool = descriptor_pool.Default()
    pool.AddSerializedFile(file.SerializeToString())
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("app.orders"))


def write(topic, serializer, row):
    producer = Producer({"bootstrap.servers": SERVERS})
    faults = []
    producer.produce(
        topic,
        serializer(row, SerializationContext(topic, MessageField.VALUE)),
        on_delivery=lambda error, _: faults.append(error),
    )
    producer.flush(30)
    assert faults == [None], topic + ": " + ", ".join(map(str, faults))


def read(topic, deserializer, count):
    consumer = Consumer({"bootstrap.servers": SERVERS, "group.id": topic, "auto.offset.reset": "earliest"})
    consumer.subscribe([topic])
    rows = []
    while len(rows) < count:
        message = consumer.poll(30)
        assert message is not None and message.error() is None, f"{topic}: {message and message.error()}"
        rows.append(deserializer(message.value(), SerializationContext(topic, MessageField.VALUE)))
    consumer.close()
    return rows


def main():
    Order = message_class()
    json_schema = registry.get_latest_version("app.orders.jsonschema-value").schema.schema_str
    price = decimal_pb2.Decimal(value=(350).to_bytes(2, "big"), precision=10, scale=2)
    write("app.orders", AvroSerializer(registry, OWN), {"id": 1, "note": "own"})
    write(
        "app.orders.avro", AvroSerializer(registry, conf=THE_TABLES), {"id": 2, "price": Decimal("3.50"), "note": None}
    )
    write("app.orders.protobuf", ProtobufSerializer(Order, registry, THE_TABLES), Order(id=3, price=price))
    write(
        "app.orders.jsonschema",
        JSONSerializer(json_schema, registry, conf=THE_TABLES),
        {"id": 4, "price": "3.50", "note": None},
    )
    wanted = [(1, None, "own"), (2, "3.50", None), (3, "3.50", None), (4, "3.50", None)]

    def check(how, rows):
        rows = sorted(rows)
        assert rows == wanted, f"{how}: {rows}"
        print(how, "is read as it was written")

    def text(value):
        return None if value is None else str(value)

    check(
        "Avro", [(r["id"], text(r["price"]), r["note"]) for r in read("app.orders.avro", AvroDeserializer(registry), 4)]
    )
    check(
        "JSON Schema",
        [(r["id"], r["price"], r["note"]) for r in read("app.orders.jsonschema", JSONDeserializer(json_schema), 4)],
    )
    check(
        "Protobuf",
        [
            (
                r.id,
                text(Decimal(int.from_bytes(r.price.value, "big")).scaleb(-r.price.scale))
                if r.HasField("price")
                else None,
                r.note if r.HasField("note") else None,
            )
            for r in read("app.orders.protobuf", ProtobufDeserializer(Order, {}, registry), 4)
        ],
    )


main()
