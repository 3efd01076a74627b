// @ts-check
// The module's withSaslSslListener, which creates its SCRAM user differently with ZooKeeper and with KRaft.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { test } from "node:test";

const require = createRequire(new URL("../../../image/node/", import.meta.url));
const { KafkaContainer } = require("@testcontainers/kafka");
const { Kafka, logLevel } = require("kafkajs");

/** @type {(name: string) => Buffer} */
const key = (name) => readFileSync(`${process.env.KEYS}/${name}`);

for (const image of ["confluentinc/cp-kafka:7.6.0", "confluentinc/cp-kafka:8.1.0"]) {
  test(image, async (t) => {
    const container = await new KafkaContainer(image)
      .withSaslSslListener({
        port: 9096,
        sasl: { mechanism: "SCRAM-SHA-512", user: { name: "alice", password: "secret" } },
        keystore: { content: key("keys.p12"), passphrase: "changeit" },
        truststore: { content: key("trusted.p12"), passphrase: "changeit" },
      })
      .start();
    t.after(() => container.stop());

    /** @type {(password: string) => Promise<boolean>} */
    const createTopic = async (password) => {
      const admin = new Kafka({
        brokers: [`${container.getHost()}:${container.getMappedPort(9096)}`],
        ssl: { ca: [key("ca.pem")] },
        sasl: { mechanism: "scram-sha-512", username: "alice", password },
        retry: { retries: 0 },
        connectionTimeout: 60_000,
        logLevel: logLevel.NOTHING,
      }).admin();
      try {
        await admin.connect();
        return await admin.createTopics({ topics: [{ topic: "orders" }] });
      } finally {
        await admin.disconnect();
      }
    };
    await assert.rejects(createTopic("wrong"), /authentication failed/i);
    assert.ok(await createTopic("secret"));
  });
}
