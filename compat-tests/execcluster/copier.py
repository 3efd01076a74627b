"""The service for librdkafka; see execcluster_test.go."""

import os
import sys
import threading

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer


def check_delivery(error: KafkaError | None, _: Message) -> None:
    if error:
        raise KafkaException(error)


def main() -> None:
    reading_input = threading.Thread(target=sys.stdin.read, daemon=True)
    reading_input.start()

    servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
    producer = Producer(servers)
    group = {"group.id": "copier", "auto.offset.reset": "earliest", "auto.commit.interval.ms": 100}
    consumer = Consumer(servers | group)
    consumer.subscribe(["in"])
    while reading_input.is_alive():
        record = consumer.poll(0.1)
        if record is None:
            continue
        if record.error():
            raise KafkaException(record.error())
        producer.produce("out", record.value(), partition=record.partition(), on_delivery=check_delivery)
        producer.flush()
    consumer.close()


main()
