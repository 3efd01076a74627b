"""The module's listener_name and security_protocol, with a JAAS file and a key store that the test copies in."""

import os
import unittest
from pathlib import Path

from confluent_kafka.admin import AdminClient
from testcontainers.kafka import KafkaContainer

KEYS = Path(os.environ["KEYS"])
JAAS = b'KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret"; };'


class SecurityTest(unittest.TestCase):
    def test_plain_over_tls(self) -> None:
        container = (
            KafkaContainer(listener_name="SECURE", security_protocol="SASL_SSL")
            .with_env("KAFKA_SASL_ENABLED_MECHANISMS", "PLAIN")
            .with_env("KAFKA_OPTS", "-Djava.security.auth.login.config=/etc/kafka/jaas.conf")
            .with_env("KAFKA_SSL_KEYSTORE_LOCATION", "/etc/kafka/keys.p12")
            .with_env("KAFKA_SSL_KEYSTORE_PASSWORD", "changeit")
            .with_copy_into_container(JAAS, "/etc/kafka/jaas.conf")
            .with_copy_into_container((KEYS / "keys.p12").read_bytes(), "/etc/kafka/keys.p12")
        )
        with container as kafka:
            admin = AdminClient(
                {
                    "bootstrap.servers": kafka.get_bootstrap_server(),
                    "security.protocol": "SASL_SSL",
                    "ssl.ca.location": str(KEYS / "ca.pem"),
                    "sasl.mechanism": "PLAIN",
                    "sasl.username": "alice",
                    "sasl.password": "secret",
                }
            )
            self.assertEqual(list(admin.list_topics(timeout=60).brokers), [1])
