"""librdkafka's clients live through resets of a broker, and go on. Usage: resets.py HOST:PORT http://HOST:PORT/v1"""

import sys
import urllib.request

from confluent_kafka import Consumer, KafkaException, Producer

SERVERS, CONTROL = sys.argv[1:]
ROUNDS = 5


def reset():
    urllib.request.urlopen(urllib.request.Request(CONTROL + "/reset", method="POST")).read()


def produce(producer, topic, value):
    failed = []
    producer.produce(topic, value, on_delivery=lambda error, _: failed.append(error) if error else None)
    assert producer.flush(30) == 0 and not failed, failed


def read(consumer, want):
    """Reads until a value comes. None of an earlier round may come first."""
    for _ in range(300):
        message = consumer.poll(0.1)
        if message is None or message.error():  # errors are only informational: the consumer recovers by itself
            continue
        assert message.value().decode() == want, (message.value(), want)
        return
    raise AssertionError("there is no " + want)


def transaction(producer, value):
    producer.begin_transaction()
    produce(producer, "payments", value)
    producer.commit_transaction(30)


plain = Producer({"bootstrap.servers": SERVERS, "enable.idempotence": True})
transactional = Producer({"bootstrap.servers": SERVERS, "transactional.id": "python"})
transactional.init_transactions(30)
consumers = {}
for protocol, topic in (("classic", "orders"), ("consumer", "payments")):
    consumers[topic] = Consumer({"bootstrap.servers": SERVERS, "group.id": protocol, "group.protocol": protocol,
                                 "auto.offset.reset": "earliest"})
    consumers[topic].subscribe([topic])

for n in range(ROUNDS):
    value = f"round {n}"
    produce(plain, "orders", value)
    transaction(transactional, value)
    for consumer in consumers.values():
        read(consumer, value)
    if n % 2 == 0:
        reset()
        continue
    transactional.begin_transaction()  # what a reset interrupts can only be aborted
    produce(transactional, "payments", "lost")
    reset()
    try:
        transactional.commit_transaction(30)
        raise AssertionError("a transaction was committed whose records are gone")
    except KafkaException as e:
        assert e.args[0].txn_requires_abort(), e
        transactional.abort_transaction(30)

for consumer in consumers.values():
    consumer.close()
print("done")
