"""Reads what the walks of formats.js have sent, with the deserializers that a service would use.

Usage: formats.py SERVERS REGISTRY
"""

import json
import struct
import sys
from typing import Any

from confluent_kafka import Consumer, Message, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer
from confluent_kafka.serialization import (
    IntegerDeserializer,
    MessageField,
    SerializationContext,
)
from google.protobuf import (
    descriptor_pb2,
    descriptor_pool,
    message_factory,
    text_format,
)

ORDER = """name: "order.proto" syntax: "proto3" message_type { name: "Order"
    field { name: "id" number: 1 label: LABEL_OPTIONAL type: TYPE_INT32 }
    field { name: "item" number: 2 label: LABEL_OPTIONAL type: TYPE_STRING } }"""


def order_class() -> Any:
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(text_format.Parse(ORDER, descriptor_pb2.FileDescriptorProto()).SerializeToString())
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("Order"))


def read(consumer: Consumer, topic: str, offset: int) -> Message:
    consumer.assign([TopicPartition(topic, 0, offset)])
    message = consumer.poll(60)
    assert message is not None and not message.error(), f"{topic} has no offset {offset}"
    return message


def context_of(message: Message) -> SerializationContext:
    return SerializationContext(message.topic() or "", MessageField.VALUE, message.headers())


def main(servers: str, registry: str) -> None:
    consumer = Consumer({"bootstrap.servers": servers, "group.id": "readers", "fetch.wait.max.ms": 10})
    order = order_class()

    typed = read(consumer, "tombstones", 2)
    assert ProtobufDeserializer(order)(typed.value(), context_of(typed)) == order(id=7, item="tea")
    assert struct.unpack(">q", typed.key() or b"") == (42,)

    for offset in range(3):
        assert order.FromString(read(consumer, "linked", offset).value()) == order(id=7)

    plain, encoded = read(consumer, "headed", 1), read(consumer, "headed", 2)
    assert json.loads(plain.value() or b"") == {"text": "corrected"} and plain.headers() == [("trace", b"t")]
    avro = AvroDeserializer(SchemaRegistryClient({"url": registry}))
    assert avro(encoded.value(), context_of(encoded)) == {"text": "corrected"}

    assert IntegerDeserializer()(read(consumer, "converted", 1).key()) == 16
    consumer.close()


if __name__ == "__main__":
    main(*sys.argv[1:])
