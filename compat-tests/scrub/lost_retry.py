"""An idempotent producer that runs the commands of retries_test.go from standard input, and prints a line for each.

Usage: lost_retry.py SERVERS TOPIC TRANSACTIONAL_ID, of which the last may be empty.
"""
import sys

from confluent_kafka import KafkaError, KafkaException, Producer

SERVERS, TOPIC, TRANSACTIONAL_ID = sys.argv[1:]


def send(producer: Producer, key: str) -> None:
    errors: list[KafkaError | None] = []
    producer.produce(TOPIC, b"value", key.encode(), on_delivery=lambda error, _: errors.append(error))
    while not errors:
        producer.poll(0.1)
    if errors[0] is not None:
        raise KafkaException(errors[0])


def run(producer: Producer, command: str) -> None:
    if command == "begin":
        producer.begin_transaction()
    elif command == "commit":
        producer.commit_transaction()
    elif command == "abort":
        producer.abort_transaction()
    else:
        send(producer, command.removeprefix("send "))


def main() -> None:
    config: dict[str, str | int | bool] = {"bootstrap.servers": SERVERS, "enable.idempotence": True,
                                           "reconnect.backoff.max.ms": 500}
    if TRANSACTIONAL_ID:
        config |= {"transactional.id": TRANSACTIONAL_ID, "transaction.timeout.ms": 600_000}
    producer = Producer(config)
    if TRANSACTIONAL_ID:
        producer.init_transactions()

    for command in sys.stdin:
        try:
            run(producer, command.strip())
            print("ok", flush=True)
        except KafkaException as e:
            print("failed:", e, flush=True)


main()
