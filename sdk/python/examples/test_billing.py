"""Twelve tests of a service that keeps running between tests. None sleeps."""

import json
from collections.abc import Iterator
from datetime import timedelta

import pytest
from billing import Billing
from confluent_kafka import KafkaException, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

from kbroker import Kafka

pytestmark = [pytest.mark.kafka(groups=["billing"]), pytest.mark.usefixtures("billing")]


@pytest.fixture(scope="module")
def billing(kbroker: Kafka) -> Iterator[Billing]:
    with Billing(kbroker.bootstrap) as service:
        yield service


def test_a_consumer_catches_up(kafka: Kafka, billing: Billing) -> None:
    before = billing.total
    kafka.produce("orders", {"sum": 1}, {"sum": 2}, {"sum": 3})
    kafka.caught_up("billing")
    assert billing.total == before + 6


def test_a_commit_fails_twice(kafka: Kafka) -> None:
    with kafka.fail(api="OffsetCommit", group="billing", error="COORDINATOR_LOAD_IN_PROGRESS", times=2) as fault:
        kafka.produce("orders", {"sum": 5})
        kafka.caught_up("billing")
    assert fault.hits == 2


def test_a_session_times_out(kafka: Kafka) -> None:
    [before] = kafka.group("billing")["members"]
    with kafka.frozen():
        assert kafka.advance(46)["membersExpired"] == 1  # a session lasts 45 seconds
    kafka.wait(group="billing", state="Stable", members=1)
    assert kafka.group("billing")["members"][0]["id"] != before["id"]


def test_exactly_three_requests(kafka: Kafka) -> None:
    shop = Producer({"bootstrap.servers": kafka.bootstrap, "client.id": "shop"})
    for _ in range(3):
        shop.produce("orders", b'{"sum": 1}')
        shop.flush()
    assert kafka.count_requests(api="Produce", client_id="shop") == 3


def test_a_poisoned_record_goes_to_the_dead_letter_topic(kafka: Kafka) -> None:
    kafka.produce("orders", {"sum": 5}, "five")
    [rejected] = kafka.records("orders.dlq", 1)
    assert rejected.text == "five"
    assert rejected.headers == [("reason", b"JSONDecodeError")]


def test_a_rebalance(kafka: Kafka) -> None:
    with Billing(kafka.bootstrap):
        kafka.wait(group="billing", state="Stable", members=2, assigned=3)
        shares = [len(member["partitions"]["orders"]) for member in kafka.group("billing")["members"]]
        assert sorted(shares) == [1, 2]
    kafka.wait(group="billing", state="Stable", members=1, assigned=3)


def test_a_transaction_is_fenced(kafka: Kafka) -> None:
    kafka.create_topic("payments")
    old, new = (Producer({"bootstrap.servers": kafka.bootstrap, "transactional.id": "till"}) for _ in range(2))
    old.init_transactions()
    old.begin_transaction()
    old.produce("payments", b"from the old one")
    old.flush()

    new.init_transactions()
    new.begin_transaction()
    new.produce("payments", b"from the new one")
    new.commit_transaction()

    with pytest.raises(KafkaException, match="fenced"):
        old.commit_transaction()
    assert [record.text for record in kafka.records("payments", 1)] == ["from the new one"]


def test_an_avro_record(kafka: Kafka) -> None:
    schema = {"type": "record", "name": "Invoice", "fields": [{"name": "sum", "type": "int"}]}
    kafka.register_schema("invoices-value", schema)
    registry = SchemaRegistryClient({"url": kafka.registry_url})
    serialize = AvroSerializer(registry, json.dumps(schema), conf={"auto.register.schemas": False})
    shop = Producer({"bootstrap.servers": kafka.bootstrap})
    shop.produce("invoices", serialize({"sum": 5}, SerializationContext("invoices", MessageField.VALUE)))
    shop.flush()
    assert kafka.records("invoices", 1)[0].json() == {"sum": 5}


@pytest.mark.parametrize("value", ["first", "second"])
def test_a_reset_between_tests(kafka: Kafka, value: str) -> None:
    kafka.produce("orders", value)
    kafka.caught_up("billing")
    assert [record.text for record in kafka.records("orders.dlq")] == [value]


@pytest.mark.parametrize("shop", ["north", "south"])
def test_side_by_side(kafka: Kafka, shop: str) -> None:
    """With `pytest -n 2`, each worker has a broker of its own. A test can have more of them, too."""
    with kafka.cluster(1, "orders") as other:
        other.produce("orders", "elsewhere")
        kafka.produce("orders", shop)
        kafka.caught_up("billing")
        assert [record.text for record in kafka.records("orders")] == [shop]
        assert [record.text for record in other.records("orders")] == ["elsewhere"]


def test_a_broker_is_lost(kafka: Kafka) -> None:
    with kafka.cluster(3, "orders") as cluster:
        shop = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True})
        shop.produce("orders", b"before")
        shop.flush()
        cluster.broker(cluster.leader("orders"), "kill")
        shop.produce("orders", b"after")
        shop.flush()
        assert [record.text for record in cluster.records("orders", 2)] == ["before", "after"]


def test_a_week_of_retention(kafka: Kafka) -> None:
    kafka.produce("audit", "paid")
    kafka.advance(timedelta(days=6))
    assert len(kafka.records("audit")) == 1
    kafka.advance(timedelta(days=2))
    assert kafka.records("audit") == []
