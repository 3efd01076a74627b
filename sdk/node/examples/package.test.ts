// Edge cases: unusual values, errors, and a broker that KBROKER_URL names.
import assert, { AssertionError } from "node:assert/strict";
import { beforeEach, test } from "node:test";
import { startKbroker } from "kbroker";

const kafka = await startKbroker(); // never stopped: it mustn't keep this process alive
beforeEach(kafka.clean());

test("values come back as they were written", async () => {
  await kafka.noScenario();
  await kafka.produce("t", Buffer.from([0, 255]), "größe\n", "", null, { base64: "AP8=" }, 0);
  const wanted = [Buffer.from([0, 255]), "größe\n", "", null, '{"base64":"AP8="}', "0"];
  const values = (await kafka.records("t")).map((record) => record.value);
  assert.deepEqual(values, wanted.map((value) => (typeof value === "string" ? Buffer.from(value) : value)));
});

test("a value is encoded by its schema", async () => {
  await kafka.registerSchema("a/b", 'syntax = "proto3"; message M { string name = 1; }', "PROTOBUF");
  await kafka.produceRecords("t", [{ key: "k", value: { name: "x" }, schema: "a/b" }]);
  const [record] = await kafka.records("t", 1, { key: "k" });
  assert.deepEqual([record.value?.subarray(-3).toString(), record.json()], ["\n\x01x", { name: "x" }]);
});

test("rejected calls are assertion errors with the broker's message", async () => {
  await assert.rejects(kafka.caughtUp("a/b c", { timeout: 1 }), (error) => {
    const expected = "after 1ms: group a/b c has no assignment or offsets yet";
    return error instanceof AssertionError && error.message === expected;
  });
  await assert.rejects(kafka.registerSchema("s", "{"), /Invalid schema/);
  await assert.rejects(async () => await startKbroker({ flags: ["--tpic=a"] }), /did you mean --topic/);
});

test("the named broker is used, and a further worker has a cluster in it", async (t) => {
  await using named = await startKbroker({ flags: ["--user=alice:s/cret", "--listen=0.0.0.0:0"] });
  process.env.KBROKER_URL = `${named.url.replace("//", "//alice:s%2Fcret@")}/v1/`;
  t.after(() => {
    delete process.env.KBROKER_URL;
    delete process.env.JEST_WORKER_ID;
  });
  await using first = await startKbroker({ topics: ["orders:3"] });
  await first.reset();
  assert.deepEqual([first.bootstrap, await named.leader("orders", 2)], [named.bootstrap, 1]);

  process.env.JEST_WORKER_ID = "2";
  await using second = await startKbroker({ topics: ["orders"] });
  await second.produce("orders", "x");
  assert.deepEqual(await first.records("orders"), []);
});

test("a reset returns to the setup file", async () => {
  await using seeded = await startKbroker({ setup: "../../testdata/setup.yaml" });
  await seeded.produce("rates", "added");
  await seeded.reset();
  assert.deepEqual((await seeded.records("rates")).map((record) => record.text), ["seeded"]);
});

test("a test that fails shows the broker's report", { skip: !process.env.SHOW_REPORT }, async () => {
  await using _fault = await kafka.fail({ api: "Produce", error: "NOT_ENOUGH_REPLICAS" });
  await kafka.caughtUp("billing", { timeout: 1 });
});
