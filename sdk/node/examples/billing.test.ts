// Twelve tests of a service that keeps running between tests. None sleeps.
import assert from "node:assert/strict";
import { after, beforeEach, describe, test } from "node:test";
import { SchemaRegistry } from "@kafkajs/confluent-schema-registry";
import { startKbroker, type KafkaRecord } from "kbroker";
import { client, producer, startBilling } from "./billing.js";

const kafka = await startKbroker({ topics: ["orders:3", "orders.dlq"] });
const billing = await startBilling(kafka.brokers);
const texts = (records: KafkaRecord[]): (string | null)[] => records.map((record) => record.text);

after(async () => {
  await billing[Symbol.asyncDispose]();
  await kafka.stop();
});

describe("billing", () => {
  beforeEach(kafka.clean("billing"));

  test("a consumer catches up", async () => {
    const before = billing.total;
    await kafka.produce("orders", { sum: 1 }, { sum: 2 }, { sum: 3 });
    await kafka.caughtUp("billing");
    assert.equal(billing.total, before + 6);
  });

  test("a commit fails twice", async () => {
    const error = "COORDINATOR_LOAD_IN_PROGRESS";
    await using fault = await kafka.fail({ api: "OffsetCommit", group: "billing", error, times: 2 });
    await kafka.produce("orders", { sum: 5 });
    await kafka.caughtUp("billing");
    assert.equal(await fault.hits(), 2);
  });

  test("a session ends by the clock", async () => {
    const [before] = (await kafka.group("billing")).members;
    {
      await using clock = await kafka.frozen();
      assert.equal((await clock.advance("31s")).membersExpired, 1); // a session of KafkaJS lasts 30 seconds
    }
    await kafka.wait({ group: "billing", state: "Stable", members: 1 });
    assert.notEqual((await kafka.group("billing")).members[0].id, before.id);
  });

  test("exactly three requests", async () => {
    await using shop = await producer(client(kafka.brokers, "shop"));
    for (const sum of [1, 2, 3]) await shop.send({ topic: "orders", messages: [{ value: JSON.stringify({ sum }) }] });
    assert.equal(await kafka.countRequests({ api: "Produce", clientId: "shop" }), 3);
  });

  test("a poisoned record goes to the dead-letter topic", async () => {
    await kafka.produce("orders", { sum: 5 }, "five");
    const [rejected] = await kafka.records("orders.dlq", 1);
    assert.equal(rejected.text, "five");
    assert.deepEqual(rejected.headers, [{ key: "reason", value: Buffer.from("SyntaxError") }]);
  });

  test("a rebalance", async () => {
    {
      await using _second = await startBilling(kafka.brokers);
      await kafka.wait({ group: "billing", state: "Stable", members: 2, assigned: 3 });
      const { members } = await kafka.group("billing");
      assert.deepEqual(members.map((member) => member.partitions.orders.length).sort(), [1, 2]);
    }
    await kafka.wait({ group: "billing", state: "Stable", members: 1, assigned: 3 });
  });

  test("a transaction is fenced", async () => {
    await kafka.createTopic("payments");
    await using old = await producer(client(kafka.brokers, "old"), { transactionalId: "till" });
    const open = await old.transaction();
    await open.send({ topic: "payments", messages: [{ value: "from the old one" }] });

    await using successor = await producer(client(kafka.brokers, "new"), { transactionalId: "till" });
    const next = await successor.transaction();
    await next.send({ topic: "payments", messages: [{ value: "from the new one" }] });
    await next.commit();

    await assert.rejects(open.commit(), { type: "INVALID_PRODUCER_EPOCH" });
    assert.deepEqual(texts(await kafka.records("payments", 1)), ["from the new one"]);
  });

  test("an Avro record", async () => {
    const schema = { type: "record", name: "Invoice", fields: [{ name: "sum", type: "int" }] };
    const id = await kafka.registerSchema("invoices-value", schema);
    const value = await new SchemaRegistry({ host: kafka.registryUrl }).encode(id, { sum: 5 });
    await using shop = await producer(client(kafka.brokers, "shop"));
    await shop.send({ topic: "invoices", messages: [{ value }] });
    const [invoice] = await kafka.records("invoices", 1);
    assert.deepEqual(invoice.json(), { sum: 5 });
  });

  for (const value of ["first", "second"]) {
    test(`a reset between tests: ${value}`, async () => {
      await kafka.produce("orders", value);
      await kafka.caughtUp("billing");
      assert.deepEqual(texts(await kafka.records("orders.dlq")), [value]);
    });
  }

  test("a broker is lost", async () => {
    await using cluster = await kafka.cluster({ brokers: 3, topics: ["orders"] });
    await using shop = await producer(client(cluster.brokers, "shop"));
    await shop.send({ topic: "orders", messages: [{ value: "before" }] });
    await cluster.broker(await cluster.leader("orders"), "kill");
    await shop.send({ topic: "orders", messages: [{ value: "after" }] });
    assert.deepEqual(texts(await cluster.records("orders", 2)), ["before", "after"]);
  });

  test("a week of retention", async () => {
    await kafka.produce("audit", "paid");
    await kafka.advance("6d");
    assert.equal((await kafka.records("audit")).length, 1);
    await kafka.advance("2d");
    assert.deepEqual(await kafka.records("audit"), []);
  });
});

describe("side by side", { concurrency: true }, () => {
  for (const shop of ["north", "south"]) {
    test(shop, async () => {
      await using own = await kafka.cluster({ topics: ["orders"] });
      await using _service = await startBilling(own.brokers);
      await own.produce("orders", shop);
      await own.caughtUp("billing");
      assert.deepEqual(texts(await own.records("orders.dlq")), [shop]);
    });
  }
});
