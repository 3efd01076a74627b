"""A consumer that retries an order until it can parse it. Usage: consumer.py SERVERS GROUP auto|batch"""

import json
import sys
import time

from confluent_kafka import Consumer, Message


def handle(message: Message) -> None:
    while True:
        try:
            json.loads(message.value() or b"")
        except ValueError:
            time.sleep(1)
        else:
            return


def main(servers: str, group: str, commits: str) -> None:
    auto = commits == "auto"
    consumer = Consumer(
        {
            "bootstrap.servers": servers,
            "group.id": group,
            "group.instance.id": group,  # so that a restart needn't wait for the session timeout
            "auto.offset.reset": "earliest",
            "enable.auto.commit": auto,
        }
    )
    consumer.subscribe(["five"])
    while True:
        messages = consumer.consume(1 if auto else 5, timeout=2)
        for message in messages:
            handle(message)
        if messages and not auto:
            consumer.commit(asynchronous=False)


main(*sys.argv[1:])
