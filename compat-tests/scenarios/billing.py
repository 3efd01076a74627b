"""The billing service for three Python clients; see scenarios_test.go. Usage: billing.py CLIENT"""

import asyncio
import sys
import threading
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

TOPICS = ["customers", "orders"]
FLUSH_SECONDS = 2.5
POLL_SECONDS = 0.2
LONG_POLL_SECONDS = 3


@dataclass
class Billing:
    """The logic of one instance, without a client."""

    servers: str
    protocol: str
    auto: bool
    bugs: list[str]
    stopped: bool = False
    next: dict[tuple[str, int], int] = field(default_factory=dict)
    customers: set[str] = field(default_factory=set)
    buffer: list[tuple[str, str]] = field(default_factory=list)
    uncommitted: dict[tuple[str, int], int] = field(default_factory=dict)
    flush_at: float = 0

    def take(self, topic: str, partition: int, offset: int, value: bytes) -> None:
        if not self.uncommitted:
            self.flush_at = time.monotonic() + (0 if self.auto else FLUSH_SECONDS)
        self.uncommitted[topic, partition] = offset + 1
        expected = self.next.get((topic, partition), 0)
        duplicate = offset != expected if "offset-gaps" in self.bugs else offset < expected
        if not duplicate or "redelivery" in self.bugs:
            self.next[topic, partition] = offset + 1
            self.buffer.append((topic, value.decode()))

    def due(self) -> bool:
        return bool(self.uncommitted) and time.monotonic() >= self.flush_at

    def invoices(self) -> Iterator[bytes]:
        """Empties the buffer, except for orders that wait for their customer."""
        records, self.buffer = self.buffer, []
        for topic, value in records:
            if topic == "customers":
                self.customers.add(value)
            elif value.partition(":")[0] in self.customers:
                yield value.encode()
            elif "late-partition" not in self.bugs:
                self.buffer.append((topic, value))

    def resends(self) -> bool:
        return "rejected-batch" not in self.bugs and not self.stopped

    def to_commit(self) -> dict[tuple[str, int], int]:
        """A commit that fails isn't repeated, because the records are then delivered again."""
        if self.buffer:
            return {}
        offsets, self.uncommitted = self.uncommitted, {}
        return {} if self.auto else offsets

    def revoke(self, partitions: Iterable[Any]) -> bool:
        """Returns whether the caller must flush, and then call `forget`."""
        if partitions and "rebalance" in self.bugs:
            self.buffer.clear()
        return bool(partitions)

    def forget(self, partitions: Iterable[Any]) -> None:
        for p in partitions:
            self.uncommitted.pop((p.topic, p.partition), None)


def librdkafka(s: Billing) -> None:
    from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

    producer = Producer({"bootstrap.servers": s.servers})
    consumer = Consumer({"bootstrap.servers": s.servers, "group.id": "billing", "group.protocol": s.protocol,
                         "auto.offset.reset": "earliest", "enable.auto.commit": s.auto})

    def send(invoice: bytes) -> bool:
        errors: list[object] = []
        producer.produce("invoices", invoice, on_delivery=lambda error, _: errors.append(error))
        producer.flush(30)
        return bool(errors) and errors[0] is None

    def flush() -> None:
        for invoice in s.invoices():
            while not send(invoice) and s.resends():
                pass
        if offsets := s.to_commit():
            try:
                consumer.commit(offsets=[TopicPartition(*p, offset) for p, offset in offsets.items()], asynchronous=False)
            except KafkaException as error:
                print(error)

    def on_revoke(_: object, partitions: list[Any]) -> None:
        if s.revoke(partitions):
            flush()
            s.forget(partitions)

    consumer.subscribe(TOPICS, on_revoke=on_revoke)
    while not s.stopped:
        message = consumer.poll(POLL_SECONDS)
        if message is not None and not message.error():
            s.take(message.topic(), message.partition(), message.offset(), message.value())
        if s.due():
            flush()
    consumer.close()


def kafka_python(s: Billing) -> None:
    from kafka import (
        ConsumerRebalanceListener,
        KafkaConsumer,
        KafkaProducer,
        OffsetAndMetadata,
        TopicPartition,
    )
    from kafka.errors import KafkaError

    producer = KafkaProducer(bootstrap_servers=s.servers.split(","))
    consumer = KafkaConsumer(bootstrap_servers=s.servers.split(","), group_id="billing", auto_offset_reset="earliest",
                             enable_auto_commit=s.auto)

    def send(invoice: bytes) -> bool:
        nonlocal producer
        try:
            producer.send("invoices", invoice).get(30)
        except KafkaError:  # its idempotent producer is unusable after a rejected batch
            producer.close()
            producer = KafkaProducer(bootstrap_servers=s.servers.split(","))
            return False
        return True

    def send_invoices() -> None:
        for invoice in s.invoices():
            while not send(invoice) and s.resends():
                pass

    class Listener(ConsumerRebalanceListener):
        rebalancing = False

        def on_partitions_revoked(self, revoked: set[Any]) -> None:
            self.rebalancing = True
            # This runs on the client's event loop, where a commit would block.
            if s.revoke(revoked):
                send_invoices()

        def on_partitions_assigned(self, assigned: set[Any]) -> None:
            # The client keeps its position in a partition that it gets back, so that offset is still to be committed.
            s.uncommitted = {p: offset for p, offset in s.uncommitted.items() if p in assigned}
            self.rebalancing = False

    listener = Listener()
    consumer.subscribe(TOPICS, listener=listener)
    while not s.stopped:
        # The client drops the assignment of a join that ends between two polls, so polls are short only before a flush.
        seconds = POLL_SECONDS if s.uncommitted and not listener.rebalancing else LONG_POLL_SECONDS
        for records in consumer.poll(seconds * 1000).values():
            for r in records:
                s.take(r.topic, r.partition, r.offset, r.value)
        # A commit would fail during a rebalance, and the records wouldn't be delivered again.
        if listener.rebalancing or not s.due():
            continue
        send_invoices()
        if offsets := s.to_commit():
            try:
                consumer.commit({TopicPartition(*p): OffsetAndMetadata(offset) for p, offset in offsets.items()})
            except KafkaError as error:
                print(error)
    consumer.close()
    producer.close()


async def aiokafka(s: Billing) -> None:
    from aiokafka import (
        AIOKafkaConsumer,
        AIOKafkaProducer,
        ConsumerRebalanceListener,
        TopicPartition,
    )
    from aiokafka.errors import KafkaError

    producer = AIOKafkaProducer(bootstrap_servers=s.servers.split(","))
    consumer = AIOKafkaConsumer(bootstrap_servers=s.servers.split(","), group_id="billing", auto_offset_reset="earliest",
                                enable_auto_commit=s.auto)
    flushing = asyncio.Lock()

    async def send(invoice: bytes) -> bool:
        try:
            await producer.send_and_wait("invoices", invoice)
        except KafkaError:
            return False
        return True

    async def flush() -> None:
        async with flushing:
            for invoice in s.invoices():
                while not await send(invoice) and s.resends():
                    pass
            if offsets := s.to_commit():
                try:
                    await consumer.commit({TopicPartition(*p): offset for p, offset in offsets.items()})
                except KafkaError as error:
                    print(error)

    class Listener(ConsumerRebalanceListener):
        async def on_partitions_revoked(self, revoked: set[Any]) -> None:
            if s.revoke(revoked):
                await flush()
                s.forget(revoked)

        def on_partitions_assigned(self, assigned: set[Any]) -> None:
            pass

    consumer.subscribe(TOPICS, listener=Listener())
    async with producer, consumer:
        while not s.stopped:
            for records in (await consumer.getmany(timeout_ms=POLL_SECONDS * 1000)).values():
                for r in records:
                    s.take(r.topic, r.partition, r.offset, r.value)
            if s.due():
                await flush()


def main() -> None:
    client = {"librdkafka": librdkafka, "kafka-python": kafka_python, "aiokafka": lambda s: asyncio.run(aiokafka(s))}
    # Import the client before the threads do, which could deadlock.
    __import__({"librdkafka": "confluent_kafka", "kafka-python": "kafka", "aiokafka": "aiokafka"}[sys.argv[1]])
    instances: dict[str, Billing] = {}
    for line in sys.stdin:
        match line.split():
            case [name, servers, protocol, commits, bugs]:
                instances[name] = Billing(servers, protocol, commits == "auto", bugs.split(","))
                threading.Thread(target=client[sys.argv[1]], args=[instances[name]], daemon=True).start()
            case [name]:
                instances.pop(name).stopped = True


main()
