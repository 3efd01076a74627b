"""The services that report_test.go describes, with librdkafka."""

import sys
import time

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer
from confluent_kafka.admin import AdminClient, NewTopic

action = sys.argv[1]
config: dict[str, str] = {"client.id": "shop", **dict(arg.split("=", 1) for arg in sys.argv[2:])}
topic = config.pop("topic", "")


def subscribe(name: str) -> Consumer:
    consumer = Consumer({"group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": False, **config})
    consumer.subscribe([name])
    return consumer


def await_record(consumer: Consumer) -> None:
    while (message := consumer.poll(0.1)) is None or message.error():
        pass


def produce(name: str) -> None:
    producer = Producer(config)
    producer.produce(name, "text")
    producer.flush()


def bill() -> None:
    consumer = subscribe("orders")
    await_record(consumer)
    if action == "bill-slowly":
        print("received", flush=True)
        sys.stdin.read()
    if action == "bill-after-commit":
        consumer.commit(asynchronous=False)
    produce("invoices")
    try:
        consumer.commit(asynchronous=False)
    except KafkaException as error:
        print(error)
    consumer.close()


def healthy() -> None:
    admin = AdminClient(config)
    try:
        admin.create_topics([NewTopic("orders", 1, 1)])["orders"].result()
    except KafkaException as error:
        if error.args[0].code() != KafkaError.TOPIC_ALREADY_EXISTS:
            raise
    produce("drafts")
    producer = Producer({"transactional.id": "shop", **config})
    consumer = subscribe("drafts")
    producer.init_transactions()
    await_record(consumer)
    consumer.commit(asynchronous=False)
    for _ in range(2):
        producer.begin_transaction()
        producer.produce("invoices", "invoice")
        producer.commit_transaction()
    consumer.close()


if action == "produce":
    produce(topic)
elif action == "produce-without-flush":
    forgotten = Producer(config)
    forgotten.produce(topic, "order")
    time.sleep(0.2)
elif action == "healthy":
    healthy()
else:
    bill()
