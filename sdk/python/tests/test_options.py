"""TLS, SASL and the Kafka version."""

import asyncio
import socket
import struct
from pathlib import Path

import pytest
from aiokafka import AIOKafkaProducer
from confluent_kafka import Producer
from confluent_kafka.schema_registry import SchemaRegistryClient

from kbroker import Kafka, SecurityProtocol, start


def use(kafka: Kafka) -> None:
    async def send() -> None:
        async with AIOKafkaProducer(**kafka.client_kwargs) as producer:
            await producer.send_and_wait("orders", b"aiokafka")

    kafka.clean()
    producer = Producer(kafka.client_config)
    producer.produce("orders", b"librdkafka")
    producer.flush(30)
    asyncio.run(send())
    assert [record.text for record in kafka.records("orders", 2)] == ["librdkafka", "aiokafka"]
    kafka.register_schema("s", '"string"')
    assert kafka.registry_url.startswith("https:") == kafka.security.protocol.endswith("SSL")
    with SchemaRegistryClient(kafka.registry_config) as registry:
        assert registry.get_subjects() == ["s"]


@pytest.mark.parametrize("protocol", ["SSL", "SASL_PLAINTEXT", "SASL_SSL"])
def test_security_in_one_argument(protocol: SecurityProtocol, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    with start("orders", security=protocol) as kafka:
        cluster = kafka.cluster(3, "orders")
        for each in (kafka, cluster):
            assert each.security.protocol == protocol
            use(each)
        files = {str(file) for file in tmp_path.glob("*/*")}
        assert files == {kafka.security.ca_file, cluster.security.ca_file} - {None}, "no private key is on disk"
        cluster.close()
    assert list(tmp_path.iterdir()) == []


def test_tls_flag_reports_the_ca_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    with start(flags=["--tls", "--user=alice:secret"]) as kafka:
        assert (kafka.security.protocol, kafka.security.username) == ("SASL_SSL", "alice")
        assert Path(kafka.security.ca_file or "").read_text() == kafka.security.ca
        assert kafka.registry_url == kafka.url + "/registry", "--tls applies only to Kafka's listeners"
    assert list(tmp_path.iterdir()) == []


def accepts_fetch_v0(kafka: Kafka) -> bool:
    """Kafka 4.0 removed that version."""
    host, _, port = kafka.bootstrap.partition(":")
    request = struct.pack(">hhih3siiii", 1, 0, 1, 3, b"old", -1, 0, 0, 0)
    with socket.create_connection((host, int(port))) as connection:
        connection.sendall(struct.pack(">i", len(request)) + request)
        return bool(connection.recv(1))


def test_kafka_version(kafka: Kafka) -> None:
    with start(kafka_version="3.6") as old, old.cluster() as cluster:
        assert accepts_fetch_v0(old)
        assert accepts_fetch_v0(cluster)
    assert not accepts_fetch_v0(kafka)
    assert "--kafka-version" in kafka.report().partition("connections closed by the broker:")[2]
