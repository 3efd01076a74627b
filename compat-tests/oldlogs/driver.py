"""The driver for three Python clients; see doc.go. Usage: driver.py MODULE"""

import asyncio
import contextlib
import importlib
import queue
import sys
import threading
from dataclasses import dataclass, field
from typing import Any

POLL_MILLIS = 200

client: Any = importlib.import_module(sys.argv[1])
output_lock = threading.Lock()


@dataclass
class Session:
    """A consumer or a producer, which has its own thread."""

    id: str
    server: str
    topic: str
    keys: queue.Queue[bytes] = field(default_factory=queue.Queue)  # to send; an empty one stops the session

    def report(self, *words: object) -> None:
        with output_lock:
            print(self.id, *words, flush=True)

    def record(self, offset: int, key: bytes, value: bytes | None) -> None:
        self.report("record", offset, key.decode(), (value or b"").decode())

    def consumer_config(self, fetch_bytes: int, isolation: str) -> dict[str, object]:
        config: dict[str, object] = {"bootstrap_servers": self.server, "client_id": self.id}
        if fetch_bytes:
            config["max_partition_fetch_bytes"] = fetch_bytes
        if isolation != "default":
            config["isolation_level"] = isolation
        return config

    def producer_config(self, mode: str) -> dict[str, object]:
        config: dict[str, object] = {"bootstrap_servers": self.server, "client_id": self.id, "acks": "all"}
        config["enable_idempotence"] = mode != "plain"
        if mode == "transactional":
            config["transactional_id"] = self.id
        return config


def dotted(config: dict[str, object]) -> dict[str, object]:
    return {name.replace("_", "."): value for name, value in config.items()}


def consume_librdkafka(s: Session, config: dict[str, object], offset: int) -> None:
    with contextlib.closing(client.Consumer(dotted(config) | {"group.id": s.id})) as consumer:
        consumer.assign([client.TopicPartition(s.topic, 0, offset)])
        while s.keys.empty():
            message = consumer.poll(POLL_MILLIS / 1000)
            if message is None:
                continue
            if message.error():
                raise client.KafkaException(message.error())
            s.record(message.offset(), message.key(), message.value())


def share_librdkafka(s: Session, group: str) -> None:
    with client.ShareConsumer({"bootstrap.servers": s.server, "client.id": s.id, "group.id": group}) as consumer:
        consumer.subscribe([s.topic])
        while s.keys.empty():
            for message in consumer.poll(POLL_MILLIS / 1000):
                if message.error():
                    raise client.KafkaException(message.error())
                s.record(message.offset(), message.key(), message.value())


def produce_librdkafka(s: Session, config: dict[str, object], transactional: bool) -> None:
    def check(error: object, _message: object) -> None:
        if error:
            s.report("error", error)

    producer = client.Producer(dotted(config))
    if transactional:
        producer.init_transactions()
    while key := s.keys.get():
        if transactional:
            producer.begin_transaction()
        producer.produce(s.topic, key=key, value=key, on_delivery=check)
        while producer.flush(POLL_MILLIS / 1000):  # without a timeout, it would hide a fatal error
            pass
        if transactional:
            producer.commit_transaction()
        s.report("sent")


def lock_decoders_of_kafka_python() -> None:
    """kafka-python 3.0 generates each decoder at its first use. If two threads do so at once, the decoder can stay
    broken, and no consumer of the process gets records from then on."""
    struct = importlib.import_module("kafka.protocol.schemas.fields.struct").StructField
    decoder_of, lock = struct.compiled_decode_from, threading.RLock()

    def locked(*args: object, **options: object) -> object:
        with lock:
            return decoder_of(*args, **options)

    struct.compiled_decode_from = locked


def consume_kafka_python(s: Session, config: dict[str, object], offset: int) -> None:
    partition = client.TopicPartition(s.topic, 0)
    with contextlib.closing(client.KafkaConsumer(**config)) as consumer:
        consumer.assign([partition])
        if offset < 0:
            consumer.seek_to_beginning(partition)
        else:
            consumer.seek(partition, offset)
        while s.keys.empty():
            for r in consumer.poll(timeout_ms=POLL_MILLIS).get(partition, []):
                s.record(r.offset, r.key, r.value)


def produce_kafka_python(s: Session, config: dict[str, object], transactional: bool) -> None:
    with contextlib.closing(client.KafkaProducer(**config)) as producer:
        if transactional:
            producer.init_transactions()
        while key := s.keys.get():
            if transactional:
                producer.begin_transaction()
            producer.send(s.topic, key=key, value=key).get()
            if transactional:
                producer.commit_transaction()
            s.report("sent")


async def consume_aiokafka(s: Session, config: dict[str, object], offset: int) -> None:
    partition = client.TopicPartition(s.topic, 0)
    async with client.AIOKafkaConsumer(**config) as consumer:
        consumer.assign([partition])
        if offset < 0:
            await consumer.seek_to_beginning(partition)
        else:
            consumer.seek(partition, offset)
        while s.keys.empty():
            for r in (await consumer.getmany(timeout_ms=POLL_MILLIS)).get(partition, []):
                s.record(r.offset, r.key, r.value)


async def produce_aiokafka(s: Session, config: dict[str, object], transactional: bool) -> None:
    async with client.AIOKafkaProducer(**config) as producer:
        while key := await asyncio.to_thread(s.keys.get):
            async with producer.transaction() if transactional else contextlib.nullcontext():
                await producer.send_and_wait(s.topic, key=key, value=key)
            s.report("sent")


CLIENTS: dict[str, tuple[Any, Any]] = {
    "confluent_kafka": (consume_librdkafka, produce_librdkafka),
    "kafka": (consume_kafka_python, produce_kafka_python),
    "aiokafka": (consume_aiokafka, produce_aiokafka),
}


def run(s: Session, verb: str, args: list[str]) -> None:
    consume, produce = CLIENTS[sys.argv[1]]
    try:
        if verb == "share":
            share_librdkafka(s, group=args[0])
            return
        if verb == "consume":
            offset, fetch_bytes, isolation = args
            result = consume(s, s.consumer_config(int(fetch_bytes), isolation), int(offset))
        else:
            result = produce(s, s.producer_config(args[0]), args[0] == "transactional")
        if asyncio.iscoroutine(result):
            asyncio.run(result)
    except Exception as error:
        s.report("error", repr(error))
        raise


def main() -> None:
    if sys.argv[1] == "kafka":
        lock_decoders_of_kafka_python()
    sessions: dict[str, Session] = {}
    for line in sys.stdin:
        name, verb, *args = line.split()
        if verb == "send":
            sessions[name].keys.put(args[0].encode())
        elif verb == "stop":
            sessions.pop(name).keys.put(b"")
        else:
            sessions[name] = Session(name, server=args[0], topic=args[1])
            threading.Thread(target=run, args=(sessions[name], verb, args[2:]), daemon=True).start()


main()
