"""Prints the offsets that it processes in the topic of its group's name, and is stuck at the value "bad".

Usage: orders.py SERVERS GROUP auto|batch|exactly-once
"""

import contextlib
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition


def consume(consumer: Consumer, commits: str) -> None:
    while True:
        messages = [m for m in consumer.consume(500, timeout=2) if not m.error()]
        for message in messages:
            if message.value() == b"bad":
                print("stuck", flush=True)
                threading.Event().wait()
            print(message.offset(), flush=True)
        if messages and commits == "batch":
            with contextlib.suppress(KafkaException):  # after an eviction
                consumer.commit(asynchronous=False)


def transact(consumer: Consumer, servers: str, group: str) -> None:
    producer = Producer({"bootstrap.servers": servers, "transactional.id": group, "log_level": 2})
    producer.init_transactions()
    while True:
        message = consumer.poll(1)
        if message is None or message.error():
            continue
        producer.begin_transaction()
        try:
            offsets = [TopicPartition(group, 0, (message.offset() or 0) + 1)]
            producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata())
            time.sleep(0.3)  # so that the offset is pending most of the time
            producer.commit_transaction()
            print(message.offset(), flush=True)
        except KafkaException:
            producer.abort_transaction()


def main(servers: str, group: str, commits: str) -> None:
    consumer = Consumer(
        {
            "bootstrap.servers": servers,
            "group.id": group,
            "group.instance.id": group,  # so that a restart needn't wait for the session timeout
            "heartbeat.interval.ms": 100,  # so that it notices an eviction while it still waits for offsets
            "enable.auto.commit": commits == "auto",
        }
    )
    consumer.subscribe([group])
    if commits == "exactly-once":
        transact(consumer, servers, group)
    else:
        consume(consumer, commits)


main(*sys.argv[1:])
