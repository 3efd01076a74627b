// Resets with default client settings and no group names, and the options of startKbroker.
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { after, before, beforeEach, describe, test } from "node:test";
import { SchemaRegistry } from "@kafkajs/confluent-schema-registry";
import { Kafka, logLevel } from "kafkajs";
import { startKbroker, type Baseline } from "kbroker";
import { producer } from "./billing.js";

const kafka = await startKbroker();
const seen: string[] = [];
const client = new Kafka({ ...kafka.clientConfig, logLevel: logLevel.NOTHING });
const service = client.consumer({ groupId: "billing", maxWaitTimeInMs: 500 });
const customers = async (): Promise<unknown[]> => (await kafka.records("customers")).map((record) => record.text);

before(async () => {
  await kafka.createTopic("orders", { partitions: 3 });
  await kafka.produce("customers", "ann");
  await service.connect();
  await service.subscribe({ topic: "orders", fromBeginning: true });
  await service.run({ eachMessage: async ({ message }) => void seen.push(String(message.value)) });
});
after(() => service.disconnect());
beforeEach(kafka.clean());

for (const order of ["a", "b", "c", "d"]) {
  test(`a long-lived consumer gets order ${order} once, and the file's setup stays`, async () => {
    await kafka.produceRecords("orders", [{ value: order, partition: 2 }]);
    await kafka.caughtUp("billing", { timeout: "30s" });
    assert.deepEqual([seen.splice(0), await customers()], [[order], ["ann"]]);
    await kafka.produce("customers", "only for this test");
  });
}

describe("a suite with its own setup", () => {
  let setup: Baseline;
  before(async () => {
    await kafka.reset();
    await kafka.produce("customers", "bob");
    setup = await kafka.baseline();
  });
  after(() => setup.remove());
  for (const n of [1, 2]) test(`test ${n} has it`, async () => assert.deepEqual(await customers(), ["ann", "bob"]));
});

test("a later test doesn't have it", async () => assert.deepEqual(await customers(), ["ann"]));

test("a schema ID keeps its meaning across a reset", async () => {
  const schema = (name: string): object => ({ type: "record", name, fields: [{ name, type: "int" }] });
  const id = await kafka.registerSchema("payments-value", schema("order"));
  const encoded = await new SchemaRegistry({ host: kafka.registryUrl }).encode(id, { order: 5 });
  await kafka.reset();
  assert.notEqual(await kafka.registerSchema("payments-value", schema("refund")), id);
  assert.deepEqual({ ...(await new SchemaRegistry({ host: kafka.registryUrl }).decode(encoded)) }, { order: 5 });
});

test("TLS, SASL and the Kafka version, also for a cluster", async () => {
  await using secure = await startKbroker({ topics: ["orders"], security: "SASL_SSL", kafkaVersion: "3.6" });
  await using cluster = await secure.cluster({ brokers: 3, topics: ["orders"] });
  for (const each of [secure, cluster]) {
    await using shop = await producer(new Kafka(each.clientConfig));
    await shop.send({ topic: "orders", messages: [{ value: "x" }] });
    assert.ok(existsSync(each.security.caFile ?? ""));
    const id = await each.registerSchema("s", { type: "record", name: "r", fields: [] });
    assert.match(each.registryUrl, /^https:/);
    assert.equal(await new SchemaRegistry(each.registryConfig).getLatestSchemaId("s"), id);
  }
  await assert.rejects(async () => await startKbroker({ kafkaVersion: "1.0" }), /kafka-version/);
  await assert.rejects(secure.cluster({ kafkaVersion: "1.0" }), /kafka-version/);
});

test("keepOffsets continues the offsets, also in a cluster", async () => {
  await using keeping = await startKbroker({ topics: ["rates"], keepOffsets: true });
  await using cluster = await keeping.cluster({ topics: ["rates"] });
  await using usual = await keeping.cluster({ topics: ["rates"], keepOffsets: false });
  const offsets = [];
  for (const each of [keeping, cluster, usual]) {
    await each.reset();
    await each.produce("rates", "a", "b");
    await each.reset();
    await each.produce("rates", "c");
    offsets.push((await each.records("rates"))[0]?.offset);
  }
  assert.deepEqual(offsets, [2, 2, 0]);
});
