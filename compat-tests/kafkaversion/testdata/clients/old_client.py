"""old_client.py LIBRARY PROTOCOL ADDRESS TOPIC

For each codec, produces records and expects a new member of the group to get exactly those. PROTOCOL is the broker
version that the client assumes, or auto.
"""
import sys

library, protocol, address, topic = sys.argv[1:]


def with_kafka_python(codec: str, sent):
    import kafka

    options = {"bootstrap_servers": address}
    if protocol != "auto":
        options["api_version"] = tuple(int(part) for part in protocol.split(".")[:2])
    producer = kafka.KafkaProducer(compression_type=None if codec == "none" else codec, linger_ms=50, **options)
    for result in [producer.send(topic, key=key, value=value) for key, value in sent]:
        result.get()
    producer.close()
    consumer = kafka.KafkaConsumer(topic, group_id=topic, auto_offset_reset="earliest", enable_auto_commit=False, **options)
    received = []
    while len(received) < len(sent):
        received += [(r.key, r.value) for records in consumer.poll(100).values() for r in records]
    consumer.commit()
    consumer.close()
    return received


def with_librdkafka(codec: str, sent):
    import confluent_kafka

    options = {"bootstrap.servers": address}
    if protocol != "auto":
        options.update({"api.version.request": False, "broker.version.fallback": protocol})
    producer = confluent_kafka.Producer({"compression.codec": codec, "queue.buffering.max.ms": 50, **options})
    errors = []
    for key, value in sent:
        producer.produce(topic, key=key, value=value, on_delivery=lambda error, _: errors.append(error))
    producer.flush()
    assert errors == [None] * len(sent), errors
    consumer = confluent_kafka.Consumer({"group.id": topic, "enable.auto.commit": False,
                                         "default.topic.config": {"auto.offset.reset": "earliest"}, **options})
    consumer.subscribe([topic])
    received = []
    while len(received) < len(sent):
        message = consumer.poll(0.1)
        if message is not None and message.error() is None:
            received.append((message.key(), message.value()))
        elif message is not None:
            assert message.error().code() == confluent_kafka.KafkaError._PARTITION_EOF, message.error()
    consumer.commit(asynchronous=False)
    consumer.close()
    return received


for name in ["none", "gzip", "snappy", "lz4"]:
    records = [(b"%d" % i, b"%s value %d" % (name.encode(), i)) for i in range(200)]
    exchange = with_kafka_python if library == "kafka-python" else with_librdkafka
    got = exchange(name, records)
    assert sorted(got) == sorted(records), (name, got)
