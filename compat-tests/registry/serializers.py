"""confluent-kafka's three serializers write and read records through the broker and its schema registry."""

import json
import os
import subprocess
import urllib.request
from collections.abc import Callable
from typing import Any

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.schema_registry import (
    Metadata,
    MetadataProperties,
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    header_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import (
    ProtobufDeserializer,
    ProtobufSerializer,
)
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import (
    descriptor_pb2,
    descriptor_pool,
    message_factory,
    text_format,
    timestamp_pb2,
)

Coder = Callable[[Any, SerializationContext], Any]

producer = Producer({"bootstrap.servers": os.environ["BOOTSTRAP"]})
consumer = Consumer({"bootstrap.servers": os.environ["BOOTSTRAP"], "group.id": "readers", "fetch.wait.max.ms": 10})


def client() -> SchemaRegistryClient:
    return SchemaRegistryClient({"url": os.environ["REGISTRY"]})


def round_trip(topic: str, value: Any, serialize: Coder, deserialize: Coder) -> Any:
    """Writes a value into a new topic and reads it."""
    context = SerializationContext(topic, MessageField.VALUE, [])
    producer.produce(topic, serialize(value, context), headers=context.headers, partition=0)
    assert producer.flush(30) == 0
    consumer.assign([TopicPartition(topic, 0, 0)])
    record = consumer.poll(30)
    assert record is not None and record.error() is None, record and record.error()
    return deserialize(record.value(), SerializationContext(topic, MessageField.VALUE, record.headers()))


def refused(code: int, call: Callable[[], Any]) -> None:
    try:
        call()
    except SchemaRegistryError as e:
        assert e.error_code == code, e
    else:
        raise AssertionError(f"no error {code}")


def request(method: str, path: str, body: dict[str, Any]) -> Any:
    """Sends what the client has no method for."""
    headers = {"Content-Type": "application/json"}
    call = urllib.request.Request(os.environ["REGISTRY"] + path, json.dumps(body).encode(), headers, method=method)
    with urllib.request.urlopen(call) as response:
        return json.load(response)


def id_of(serialize: Coder, topic: str, value: Any) -> int:
    """Returns the schema ID that a serializer writes."""
    return int.from_bytes(serialize(value, SerializationContext(topic, MessageField.VALUE))[1:5], "big")


def record(name: str, *fields: dict[str, Any]) -> str:
    return json.dumps({"type": "record", "name": name, "namespace": "shop", "fields": fields}, indent=2)


def avro() -> None:
    number = {"name": "id", "type": "long"}
    v1, v2 = record("Order", number), record("Order", number, {"name": "note", "type": "string", "default": "none"})
    got = round_trip("avro", {"id": 7}, AvroSerializer(client(), v1), AvroDeserializer(client(), v2))
    assert got == {"id": 7, "note": "none"}, got

    context = SerializationContext("avro", MessageField.VALUE)
    refused(409, lambda: AvroSerializer(client(), record("Order", {"name": "x", "type": "int"}))({"x": 1}, context))
    known = AvroSerializer(client(), v1, conf={"auto.register.schemas": False})({"id": 7}, context)
    refused(40403, lambda: AvroSerializer(client(), v2, conf={"auto.register.schemas": False})({"id": 7}, context))
    latest = AvroSerializer(client(), conf={"auto.register.schemas": False, "use.latest.version": True})
    assert latest({"id": 7}, context) == known

    by_guid = AvroSerializer(client(), v1, conf={"schema.id.serializer": header_schema_id_serializer})
    assert round_trip("avro-guid", {"id": 2**50}, by_guid, AvroDeserializer(client())) == {"id": 2**50}

    references = [SchemaReference("shop.Order", "avro-value", 1)]
    parcel = Schema(record("Parcel", {"name": "order", "type": "shop.Order"}), "AVRO", references)
    value = {"order": {"id": 9}}
    assert round_trip("avro-refs", value, AvroSerializer(client(), parcel), AvroDeserializer(client())) == value

    contract = Schema(v1, "AVRO", metadata=Metadata(None, MetadataProperties({"major": "1"}), None))
    client().register_schema("avro-contract-value", contract)
    conf = {"auto.register.schemas": False, "use.latest.with.metadata": {"major": "1"}}
    got = round_trip("avro-contract", {"id": 3}, AvroSerializer(client(), conf=conf), AvroDeserializer(client()))
    assert got == {"id": 3}, got


def json_schema() -> None:
    text = json.dumps({"title": "User", "type": "object", "properties": {"name": {"type": "string"}}}, indent=2)
    value = {"name": "Zoë"}
    assert round_trip("json", value, JSONSerializer(text, client()), JSONDeserializer(None, None, client())) == value
    team = json.dumps({"title": "Team", "type": "object", "properties": {"lead": {"$ref": "user.json"}}})
    serializer = JSONSerializer(Schema(team, "JSON", [SchemaReference("user.json", "json-value", 1)]), client())
    got = round_trip("json-refs", {"lead": value}, serializer, JSONDeserializer(None, None, client()))
    assert got == {"lead": value}, got


def compiled(descriptor: str) -> None:
    """Adds a file as importing protoc's output does."""
    file = text_format.Parse(descriptor, descriptor_pb2.FileDescriptorProto())
    descriptor_pool.Default().AddSerializedFile(file.SerializeToString())


def protobuf() -> None:
    compiled("""name: "shop/money.proto" package: "shop" syntax: "proto3"
        message_type { name: "Money" field { name: "in_cents" number: 1 label: LABEL_OPTIONAL type: TYPE_INT64 } }""")
    compiled("""name: "shop/order.proto" package: "shop" syntax: "proto3"
        dependency: "shop/money.proto" dependency: "google/protobuf/timestamp.proto"
        message_type { name: "First" }
        message_type { name: "Order"
            field { name: "total" number: 1 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".shop.Money" }
            field { name: "at" number: 2 label: LABEL_OPTIONAL type: TYPE_MESSAGE
                    type_name: ".google.protobuf.Timestamp" } }""")
    order = message_factory.GetMessageClass(descriptor_pool.Default().FindMessageTypeByName("shop.Order"))
    value = order(total={"in_cents": 250}, at=timestamp_pb2.Timestamp(seconds=5))
    both = client()
    for topic, writer, reader in ("proto-one-client", both, both), ("proto", client(), client()):
        got = round_trip(topic, value, ProtobufSerializer(order, writer), ProtobufDeserializer(order, None, reader))
        assert got == value, got
    looking_up = ProtobufSerializer(order, client(), {"auto.register.schemas": False})
    assert looking_up(value, SerializationContext("proto", MessageField.VALUE))
    assert client().get_versions("shop/money.proto") == [1]
    assert "message Order {" in client().get_latest_version("proto-value").schema.schema_str


def administration() -> None:
    c = client()
    c.register_schema("numbers", Schema('"int"', "AVRO"))
    assert not c.test_compatibility("numbers", Schema('"string"', "AVRO"))
    c.set_compatibility("numbers", "NONE")
    assert c.get_compatibility("numbers") == "NONE" and c.get_compatibility() == "BACKWARD"
    c.register_schema("numbers", Schema('"string"', "AVRO"), normalize_schemas=True)
    assert c.delete_version("numbers", 1) == 1
    assert c.delete_subject("numbers") == [2]
    assert c.delete_subject("numbers", permanent=True) == [1, 2]
    refused(40401, lambda: c.get_versions("numbers"))


NUMBER = {"name": "id", "type": "long"}
NOTE = {"name": "note", "type": "string", "default": "none"}
LOOKS_UP = {"auto.register.schemas": False}


def message_class(name: str, descriptor: str) -> Any:
    """Returns the class of a message. It has its own pool, so that several versions can have one name."""
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(text_format.Parse(descriptor, descriptor_pb2.FileDescriptorProto()).SerializeToString())
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(name))


def payment(more: str = "") -> str:
    return f"""name: "payment.proto" package: "shop" syntax: "proto3" message_type {{ name: "Payment"
        field {{ name: "id" number: 1 label: LABEL_OPTIONAL type: TYPE_INT64 }} {more} }}"""


def look_ups_under_contracts() -> None:
    """A producer that may not register finds its schema, although it knows nothing of the contract."""
    text, json_text = record("Order", NUMBER), json.dumps({"title": "Order", "type": "object"})
    message = message_class("shop.Payment", payment())
    formats: dict[str, tuple[Callable[[dict[str, bool]], Coder], Any]] = {
        "avro": (lambda conf: AvroSerializer(client(), text, conf=conf), {"id": 1}),
        "json": (lambda conf: JSONSerializer(json_text, client(), conf=conf), {"id": 1}),
        "proto": (lambda conf: ProtobufSerializer(message, client(), conf), message(id=1)),
    }
    rules = {"domainRules": [{"name": "positive", "type": "CEL", "mode": "WRITE", "expr": "message.id > 0"}]}
    for name, (serializer, value) in formats.items():
        for setting, contract in {
            "defaultMetadata": {"properties": {"owner": "shop"}},
            "overrideMetadata": {"tags": {"Order.id": ["PII"]}},
            "defaultRuleSet": rules,
        }.items():
            topic = f"{name}-{setting}"
            request("PUT", f"/config/{topic}-value", {setting: contract})
            assert id_of(serializer({}), topic, value) == id_of(serializer(LOOKS_UP), topic, value), topic

    owned = Schema(text, "AVRO", metadata=Metadata(None, MetadataProperties({"owner": "shop"}), None))
    registered = client().register_schema("owned-value", owned)
    assert id_of(AvroSerializer(client(), text, conf=LOOKS_UP), "owned", {"id": 1}) == registered


def whole_oneofs() -> None:
    plain = message_class("shop.Payment", payment())
    oneof = """oneof_decl { name: "method" }
        field { name: "card" number: 2 label: LABEL_OPTIONAL type: TYPE_STRING oneof_index: 0 }
        field { name: "cash" number: 3 label: LABEL_OPTIONAL type: TYPE_BOOL oneof_index: 0 }"""
    with_oneof = message_class("shop.Payment", payment(oneof))
    changes = {"FULL": (plain, with_oneof), "FORWARD": (plain, with_oneof), "BACKWARD": (with_oneof, plain)}
    for level, (first, second) in changes.items():
        topic = f"oneof-{level}"
        client().set_compatibility(f"{topic}-value", level)
        id_of(ProtobufSerializer(first, client()), topic, first(id=1))
        reader = ProtobufDeserializer(first, None, client())
        assert round_trip(topic, second(id=2), ProtobufSerializer(second, client()), reader) == first(id=2)


def earlier_schema_as_the_latest() -> None:
    v1 = record("Order", NUMBER)
    for text in v1, record("Order", NUMBER, NOTE):
        client().register_schema("back-value", Schema(text, "AVRO"))
    request("POST", "/subjects/back-value/versions", {"schema": v1, "version": -1})
    latest = AvroSerializer(client(), conf={**LOOKS_UP, "use.latest.version": True})
    got = round_trip("back", {"id": 1}, latest, AvroDeserializer(client()))
    assert got == {"id": 1}, got


def definitions_with_other_docs() -> None:
    def unit(doc: str) -> dict[str, Any]:
        return {"type": "enum", "name": "Unit", "namespace": "shop", "doc": doc, "symbols": ["KG"]}

    client().register_schema("unit", Schema(json.dumps(unit("shared")), "AVRO"))
    text = record("Weight", {"name": "unit", "type": unit("copied")})
    serializer = AvroSerializer(client(), Schema(text, "AVRO", [SchemaReference("shop.Unit", "unit", 1)]))
    assert round_trip("docs", {"unit": "KG"}, serializer, AvroDeserializer(client())) == {"unit": "KG"}


def imports() -> None:
    text = record("Imported", NUMBER)
    client().update_mode("imported-value", "IMPORT")
    for schema_id in 900, 901, 900, 901:
        imported = request("POST", "/subjects/imported-value/versions", {"schema": text, "id": schema_id})
        assert imported["id"] == schema_id, imported
    assert client().get_versions("imported-value") == [1, 2]
    context = SerializationContext("imported", MessageField.VALUE)
    assert AvroDeserializer(client())(b"\0" + (901).to_bytes(4, "big") + b"\x0e", context) == {"id": 7}


def references_in_another_order() -> None:
    """Confluent's registry has stored the references sorted by subject."""
    references = [SchemaReference("shop.Zebra", "animal-1", 1), SchemaReference("shop.Ant", "animal-2", 1)]
    client().register_schema("animal-1", Schema(record("Zebra"), "AVRO"))
    client().register_schema("animal-2", Schema(record("Ant"), "AVRO"))
    fields = {"name": "z", "type": "shop.Zebra"}, {"name": "a", "type": "shop.Ant"}
    zoo = Schema(record("Zoo", *fields), "AVRO", references)
    stored = client().register_schema("zoo-value", zoo)
    for conf in LOOKS_UP, {}:
        serializer = AvroSerializer(client(), zoo, conf={**conf, "normalize.schemas": True})
        assert id_of(serializer, "zoo", {"z": {}, "a": {}}) == stored


def references_in_a_context() -> None:
    """The reader names no context, as for a schema that a link has copied."""
    writer = SchemaRegistryClient({"url": os.environ["REGISTRY"] + "/contexts/.linked"})
    writer.register_schema("item", Schema(record("Item", NUMBER), "AVRO"))
    references = [SchemaReference("shop.Item", "item", 1)]
    box = Schema(record("Box", {"name": "item", "type": "shop.Item"}), "AVRO", references)
    value = {"item": {"id": 4}}
    assert round_trip("linked", value, AvroSerializer(writer, box), AvroDeserializer(client())) == value
    refused(40401, lambda: id_of(AvroSerializer(client(), box, conf=LOOKS_UP), "linked", value))


def console_tool(name: str, *args: str, stdin: bytes = b"") -> bytes:
    command = [os.environ["KBROKER"], name, "--bootstrap-server", os.environ["BOOTSTRAP"], "--topic", "_schemas", *args]
    return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, check=True).stdout


def save_and_restore() -> None:
    """The console producer creates the topic again, and writes each tombstone as the text null."""
    context = SerializationContext("restored", MessageField.VALUE)
    old = AvroSerializer(client(), record("Restored", NUMBER))({"id": 7}, context)
    purged = client().register_schema("purged", Schema(record("Purged"), "AVRO"))
    client().delete_subject("purged")
    client().delete_subject("purged", permanent=True)
    subjects = client().get_subjects(deleted=True)

    _, end = consumer.get_watermark_offsets(TopicPartition("_schemas", 0))
    saved = console_tool(
        "kafka-console-consumer", "--from-beginning", "--max-messages", str(end), "--property", "print.key=true"
    )
    admin = AdminClient({"bootstrap.servers": os.environ["BOOTSTRAP"]})
    admin.delete_topics(["_schemas"])["_schemas"].result()
    assert client().get_subjects() == []
    console_tool("kafka-console-producer", "--property", "parse.key=true", stdin=saved)

    assert client().get_subjects(deleted=True) == subjects
    assert client().register_schema("after", Schema(record("After"), "AVRO")) > purged
    assert AvroDeserializer(client())(old, context) == {"id": 7}


def console(path: str, body: object = None) -> Any:
    url = os.environ["REGISTRY"].removesuffix("/registry") + "/ui/api/" + path
    data = None if body is None else json.dumps(body).encode()
    with urllib.request.urlopen(urllib.request.Request(url, data, {"Content-Type": "application/json"})) as response:
        return json.load(response)


def edits_in_the_console() -> None:
    """The deserializers read a record that Resend has edited, wherever its schema ID is."""
    file = text_format.Parse(
        """name: "edited.proto" syntax: "proto3" message_type { name: "First" }
        message_type { name: "Edited" field { name: "id" number: 1 type: TYPE_INT64 label: LABEL_OPTIONAL } }""",
        descriptor_pb2.FileDescriptorProto(),
    )
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    edited = message_factory.GetMessageClass(pool.FindMessageTypeByName("Edited"))
    as_avro = record("Edited", {"name": "id", "type": "long"})
    as_json = json.dumps({"title": "Edited", "type": "object"})
    places: dict[str, dict[str, Any]] = {"payload": {}, "header": {"schema.id.serializer": header_schema_id_serializer}}
    for place, conf in places.items():
        coders: dict[str, tuple[Callable[..., Any], Coder, Coder]] = {
            "avro": (dict, AvroSerializer(client(), as_avro, conf=conf), AvroDeserializer(client())),
            "json": (
                dict,
                JSONSerializer(as_json, client(), conf=conf),
                JSONDeserializer(None, schema_registry_client=client()),
            ),
            "protobuf": (
                edited,
                ProtobufSerializer(edited, client(), conf),
                ProtobufDeserializer(edited, schema_registry_client=client()),
            ),
        }
        for language, (make, serialize, deserialize) in coders.items():
            topic = f"edited-{language}-{place}"
            original = make(id=7 * 10**12)  # the Avro deserializer rejects a payload of under six bytes
            assert round_trip(topic, original, serialize, deserialize) == original
            opened = console(f"record?topic={topic}&partition=0&offset=0")
            resent = {
                "partition": 0,
                "value": {"form": "schema", "own": True, "text": opened["value"]["text"].replace("7", "8")},
                "headers": [{"before": i} for i in range(opened["headerCount"])],
                "again": {"topic": topic, "partition": 0, "offset": 0},
            }
            console(f"records?topic={topic}", resent)
            copy = consumer.poll(30)
            assert copy is not None and bool(copy.headers()) == (place == "header"), topic
            context = SerializationContext(topic, MessageField.VALUE, copy.headers())
            assert deserialize(copy.value(), context) == make(id=8 * 10**12), topic


if __name__ == "__main__":
    avro()
    json_schema()
    protobuf()
    edits_in_the_console()
    administration()
    look_ups_under_contracts()
    whole_oneofs()
    earlier_schema_as_the_latest()
    definitions_with_other_docs()
    imports()
    references_in_another_order()
    references_in_a_context()
    save_and_restore()
    consumer.close()
