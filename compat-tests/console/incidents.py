"""Runs a consumer for each group, in the topic of the group's name. Each record's value says what to do with it.

Usage: incidents.py SERVERS GROUP...
"""

import contextlib
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, TopicPartition


def run_once(consumer: Consumer) -> None:
    while True:
        message = consumer.poll(1)
        if message is None or message.error():
            continue
        value = message.value()
        if value == b"bad":
            threading.Event().wait()
        if value == b"crash":  # in the group storm, it exceeds max.poll.interval.ms first
            time.sleep(3)
            return
        if value == b"slow":
            time.sleep(0.1)
        with contextlib.suppress(KafkaException):  # during a rebalance
            consumer.commit(message, asynchronous=False)
        if value == b"deploy":
            return


def run(servers: str, group: str) -> None:
    while True:
        consumer = Consumer(
            {
                "bootstrap.servers": servers,
                "group.id": group,
                "enable.auto.commit": False,
                "heartbeat.interval.ms": 500,
                "session.timeout.ms": 2000 if group == "storm" else 45000,
                "max.poll.interval.ms": 2000 if group == "storm" else 900000,
                "log_level": 2,
            }
        )
        if group == "assigning":
            consumer.assign([TopicPartition(group, 0)])
        else:
            consumer.subscribe([group])
        run_once(consumer)
        consumer.close()
        time.sleep(1)


for name in sys.argv[2:]:
    threading.Thread(target=run, args=(sys.argv[1], name)).start()
