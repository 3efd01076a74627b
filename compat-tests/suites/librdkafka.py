"""The services of librdkafka; see suites_test.go."""

import os
import queue
import sys
import threading
from collections.abc import Callable
from concurrent import futures
from typing import Any

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaException,
    Producer,
    ShareConsumer,
    TopicPartition,
)

POLL_SECONDS = 0.2
# A producer never finds the group coordinator again if a Metadata response has omitted the broker that it had cached.
# The call's own timeout doesn't end that wait.
STUCK_SECONDS = 15

Step = Callable[[], None]


class Service:
    """Each of the public methods sets up one kind of service, and returns the step that it repeats."""

    def __init__(self, servers: str, own_client_id: bool, kind: str) -> None:
        self.kind = kind
        self.topics = [f"{kind}-a", f"{kind}-b"]
        self.handled: queue.SimpleQueue[str] = queue.SimpleQueue()
        # After several kills, the default backoff is longer than a reset withholds records.
        self.common = {"bootstrap.servers": servers, "reconnect.backoff.max.ms": 1000}
        if own_client_id:
            self.common["client.id"] = kind
        threading.Thread(target=self._run, daemon=True).start()

    def _run(self) -> None:
        step = getattr(self, self.kind)()
        while True:
            try:
                step()
            except KafkaException as error:  # after a failed commit, the records arrive again
                print(self.kind, error, file=sys.stderr)

    def _consumer(self, settings: dict[str, Any]) -> Consumer:
        fixed = {"group.id": self.kind, "auto.offset.reset": "earliest", "enable.auto.commit": False}
        return Consumer({**self.common, **fixed, **settings})

    def _poll(self, consumer: Consumer) -> Any:
        message = consumer.poll(POLL_SECONDS)
        if message is not None and message.error():
            raise KafkaException(message.error())
        return message

    def _member(self, settings: dict[str, Any]) -> Step:
        consumer = self._consumer(settings)
        consumer.subscribe(self.topics)

        def step() -> None:
            if (message := self._poll(consumer)) is not None:
                self.handled.put(message.value().decode())
                consumer.commit(message=message, asynchronous=False)

        return step

    def classic(self) -> Step:
        return self._member({"heartbeat.interval.ms": 1000})

    def consumer(self) -> Step:
        return self._member({"group.protocol": "consumer"})

    def share(self) -> Step:
        consumer = ShareConsumer({**self.common, "group.id": self.kind})
        consumer.subscribe(self.topics[:1])

        def step() -> None:
            messages = [message for message in consumer.poll(POLL_SECONDS) if not message.error()]
            for message in messages:
                self.handled.put(message.value().decode())
            if messages:
                consumer.commit_sync()

        return step

    def reader(self) -> Step:
        consumer = self._consumer({})  # the client needs a group ID, but doesn't join
        consumer.assign([TopicPartition(topic, n, OFFSET_BEGINNING) for topic in self.topics for n in (0, 1)])

        def step() -> None:
            if (message := self._poll(consumer)) is not None:
                self.handled.put(message.value().decode())

        return step

    def _producer(self) -> Producer:
        # By default, the client replaces its brokers once all are down, but keeps waiting for the old coordinator.
        producer = Producer({**self.common, "transactional.id": self.kind, "metadata.recovery.strategy": "none"})
        producer.init_transactions()
        return producer

    def copier(self) -> Step:
        producer = self._producer()
        consumer = self._consumer({"heartbeat.interval.ms": 1000})
        consumer.subscribe(self.topics)
        threads = futures.ThreadPoolExecutor()

        def rewind() -> None:
            for committed in consumer.committed(consumer.assignment()):
                offset = committed.offset if committed.offset >= 0 else OFFSET_BEGINNING
                consumer.seek(TopicPartition(committed.topic, committed.partition, offset))

        def step() -> None:
            nonlocal producer
            if (message := self._poll(consumer)) is None:
                return
            producer.begin_transaction()
            try:
                producer.produce("copies", message.value())
                done = [TopicPartition(message.topic(), message.partition(), message.offset() + 1)]
                sent = threads.submit(producer.send_offsets_to_transaction, done, consumer.consumer_group_metadata())
                sent.result(STUCK_SECONDS)
                producer.commit_transaction()
            except futures.TimeoutError:
                print(self.kind, "replaces its stuck producer", file=sys.stderr)
                producer = self._producer()
                rewind()
            except KafkaException as error:
                print(self.kind, error, file=sys.stderr)
                producer.abort_transaction()
                rewind()

        return step


def main() -> None:
    services = {kind: Service(sys.argv[1], sys.argv[2] == "own", kind) for kind in sys.argv[3:]}
    for line in sys.stdin:
        handled = services[line.strip()].handled
        print("handled", *(handled.get() for _ in range(handled.qsize())), flush=True)
    os._exit(0)


main()
