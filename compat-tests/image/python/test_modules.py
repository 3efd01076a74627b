"""Testcontainers for Python starts kbroker's image in the place of Confluent's and Redpanda's."""
import os
import time
import unittest
from contextlib import contextmanager
from urllib.request import urlopen

from confluent_kafka import Consumer, Producer, TopicPartition
from testcontainers.community.kafka import KafkaContainer, RedpandaContainer
from testcontainers.core.container import DockerContainer
from testcontainers.core.network import Network

CREATE = "kafka-topics --bootstrap-server localhost:9092 --create --topic orders --partitions 3"


class Modules(unittest.TestCase):
    def test_kafka(self):
        with started(KafkaContainer()) as kafka:
            self.run_in(kafka, CREATE)
            self.exchange(kafka.get_bootstrap_server())
            self.stop(kafka)

    def test_kafka_with_kraft(self):
        with started(KafkaContainer("confluentinc/cp-kafka:8.1.0").with_kraft()) as kafka:
            self.run_in(kafka, CREATE)
            self.exchange(kafka.get_bootstrap_server())
            self.stop(kafka)

    @unittest.skipIf(os.environ.get("WITHOUT_ENGINE"), "the second container needs an engine")
    def test_second_container_on_the_same_network(self):
        with Network() as network:
            kafka = KafkaContainer("confluentinc/cp-kafka:8.1.0").with_kraft().with_network(network)
            with started(kafka.with_network_aliases("kafka")):
                self.run_in(kafka, CREATE)
                self.exchange(kafka.get_bootstrap_server())
                client = DockerContainer("confluentinc/cp-kafka:8.1.0").with_network(network).with_command(
                    "kafka-console-consumer --bootstrap-server kafka:9092 --topic orders --from-beginning --max-messages 1")
                with client:
                    self.assertEqual(client.get_wrapped_container().wait(timeout=60)["StatusCode"], 0)
                    self.assertIn(b"from the host", client.get_logs()[0])

    @unittest.skipIf(os.environ.get("WITHOUT_ENGINE"), "the other container needs an engine")
    def test_kafka_beside_an_unrelated_container(self) -> None:
        other = DockerContainer("kbroker:kafka").with_command("sh -c 'sleep 600'")
        with other, started(KafkaContainer()) as kafka:
            self.run_in(other, "echo orders")
            self.run_in(kafka, CREATE)
            self.exchange(kafka.get_bootstrap_server())

    def test_redpanda(self):
        with started(RedpandaContainer()) as redpanda:
            self.run_in(redpanda, "rpk topic create orders -p 3")
            self.exchange(redpanda.get_bootstrap_server())
            with urlopen(redpanda.get_schema_registry_address() + "/subjects") as subjects:
                self.assertEqual(subjects.read().strip(), b"[]")
            self.stop(redpanda)

    def run_in(self, container, command):
        code, output = container.exec(command)
        self.assertEqual(code, 0, output)
        self.assertIn(b"orders", output)

    def exchange(self, bootstrap):
        """Writes a record to the topic orders, which exists, reads it as a group, and commits."""
        settings = {"bootstrap.servers": bootstrap}
        producer = Producer(settings)
        producer.produce("orders", "from the host")
        self.assertEqual(producer.flush(60), 0)
        consumer = Consumer({**settings, "group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": False})
        consumer.subscribe(["orders"])
        message = consumer.poll(60)
        self.assertEqual(message.value(), b"from the host")
        consumer.commit(message, asynchronous=False)
        committed = consumer.committed([TopicPartition("orders", message.partition())])
        self.assertEqual(committed[0].offset, 1)
        consumer.close()

    def stop(self, container):
        """Ends the container with a signal that its broker answers. Docker kills one that doesn't after ten seconds."""
        began = time.monotonic()
        wrapped = container.get_wrapped_container()
        wrapped.stop()
        print(f"stopped in {(time.monotonic() - began) * 1000:.0f} ms", flush=True)
        self.assertNotEqual(wrapped.wait()["StatusCode"], 137, "killed")


@contextmanager
def started(container):
    began = time.monotonic()
    with container:
        print(f"{type(container).__name__} started in {(time.monotonic() - began) * 1000:.0f} ms", flush=True)
        yield container


if __name__ == "__main__":
    unittest.main()
