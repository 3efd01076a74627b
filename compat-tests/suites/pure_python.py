"""The classic service of kafka-python or aiokafka; see suites_test.go. The first argument is the client's module."""

import asyncio
import importlib
import os
import queue
import sys
import threading
from typing import Any

TOPICS = ["classic-a", "classic-b"]

module, servers, client_ids = sys.argv[1:4]
client: Any = importlib.import_module(module)
errors: Any = importlib.import_module(module + ".errors")
handled: queue.SimpleQueue[str] = queue.SimpleQueue()
settings = {
    "bootstrap_servers": servers.split(","),
    "group_id": "classic",
    "auto_offset_reset": "earliest",
    "enable_auto_commit": False,
    "heartbeat_interval_ms": 1000,
    "metadata_max_age_ms": 5000,  # aiokafka doesn't look for the new leader after a failed ListOffsets request
    **({"client_id": "classic"} if client_ids == "own" else {}),
}


def handle(batches: dict[Any, list[Any]]) -> bool:
    """Returns whether there were records."""
    for records in batches.values():
        for record in records:
            handled.put(record.value.decode())
    return bool(batches)


def run_kafka_python() -> None:
    consumer = client.KafkaConsumer(*TOPICS, **settings)
    while True:
        try:
            if handle(consumer.poll(timeout_ms=200)):
                consumer.commit()
        except errors.KafkaError as error:  # after a failed commit, the records arrive again
            print(repr(error), file=sys.stderr)


async def run_aiokafka() -> None:
    async with client.AIOKafkaConsumer(*TOPICS, **settings) as consumer:
        while True:
            try:
                if handle(await consumer.getmany(timeout_ms=200)):
                    await consumer.commit()
            except errors.KafkaError as error:
                print(repr(error), file=sys.stderr)


threading.Thread(target=run_kafka_python if module == "kafka" else lambda: asyncio.run(run_aiokafka())).start()
for _ in sys.stdin:
    print("handled", *(handled.get() for _ in range(handled.qsize())), flush=True)
os._exit(0)
