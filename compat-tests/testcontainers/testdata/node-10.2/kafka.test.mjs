// This module sets advertised.listeners with kafka-configs, once the broker runs.
import assert from "node:assert/strict";
import { test } from "node:test";
import { KafkaContainer } from "@testcontainers/kafka";
import kafkajs from "kafkajs";

test("the broker advertises its published port", async (t) => {
  const container = await new KafkaContainer().withExposedPorts(9093).start();
  t.after(() => container.stop());
  const address = `${container.getHost()}:${container.getMappedPort(9093)}`;
  const admin = new kafkajs.Kafka({ brokers: [address], logLevel: kafkajs.logLevel.NOTHING }).admin();
  try {
    const { brokers } = await admin.describeCluster();
    assert.deepEqual(brokers.map(({ host, port }) => `${host}:${port}`), [address]);
    assert.ok(await admin.createTopics({ topics: [{ topic: "orders" }] }));
  } finally {
    await admin.disconnect();
  }
});
