// Concurrent tests and subtests in node:test. The tests whose names start with "fails" must fail.
import assert from "node:assert/strict";
import { before, beforeEach, describe, test } from "node:test";
import { startKbroker } from "kbroker";
import { meeting } from "./meeting.cjs";

const kafka = await startKbroker({ topics: ["orders"] });
const orders = async (): Promise<unknown[]> => (await kafka.records("orders")).map((record) => record.text);
await kafka.reset();
await kafka.produce("orders", "setup");
await kafka.baseline();
before(kafka.clean()); // belongs to no test, so it overlaps with none

// node:test omits a test's later hooks once one has failed.
beforeEach((t) => {
  if (t.name.endsWith("its cleanup") && "after" in t) t.after(() => assert.fail("on purpose"));
});
beforeEach(kafka.clean());

describe("tests that write", { concurrency: true }, () => {
  const meet = meeting(2);
  test("fails: the writer", () => kafka.produce("orders", "a").then(meet));
  test("fails: the other", meet);
});

describe("a reset that would hide a record", { concurrency: true }, () => {
  const [written, hidden] = [meeting(2), meeting(2)];
  test("fails: its writer", () => kafka.produce("orders", "a").then(written).then(hidden));
  test("fails: its caller", () => written().then(() => kafka.reset()).finally(hidden));
});

describe("tests that only read, or have a cluster", { concurrency: true }, () => {
  const meet = meeting(2);
  test("passes: the reader", async () => assert.deepEqual(await meet().then(orders), ["setup"]));
  test("passes: the owner of a cluster", async () => {
    await using own = await kafka.cluster();
    await own.produce("orders", "a").finally(meet);
  });
});

test("passes: a parent", async (t) => {
  const ofParent = ["setup"];
  for (const order of ["a", "b"]) {
    await kafka.produce("orders", order);
    ofParent.push(order);
    await t.test(`passes: subtest ${order}`, async (t) => {
      assert.deepEqual(await orders(), ofParent);
      await kafka.produce("orders", "of a subtest");
      const expected = [...ofParent, "of a subtest"];
      await t.test(`passes: below ${order}`, async () => assert.deepEqual(await orders(), expected));
    });
  }
  assert.deepEqual(await orders(), ofParent);
});

test("passes: a parent of subtests with hooks", async (t) => {
  await kafka.produce("orders", "of the parent");
  await t.test("passes: a subtest whose hook reads and writes", async (t) => {
    t.after(async () => assert.deepEqual(await orders(), ["setup", "of the parent", "own"]));
    t.after(() => kafka.produce("orders", "the last flush"));
    await kafka.produce("orders", "own");
  });
  await t.test("a subtest that skips itself", async (t) => {
    await kafka.produce("orders", "own");
    t.skip();
  });
  await kafka.produce("orders", "later");
  await t.test("passes: the next subtest", async () => {
    assert.deepEqual(await orders(), ["setup", "of the parent", "later"]);
  });
});

test("fails: a parent of a failed subtest", async (t) => {
  await t.test("fails: a subtest whose hook finds a dead letter", async (t) => {
    t.after(async () => assert.deepEqual(await orders(), ["setup"]));
    await kafka.produce("orders", "a dead letter");
  });
  await kafka.produce("orders", "later");
  await t.test("passes: the subtest after it", async () => assert.deepEqual(await orders(), ["setup", "later"]));
});

test("passes: a parent of subtests that reset", async (t) => {
  await kafka.produce("orders", "of the parent");
  await t.test("passes: a reset to the file's baseline", async () => {
    await kafka.reset();
    assert.deepEqual(await orders(), ["setup"]);
  });
  await using _saved = await kafka.baseline();
  await kafka.produce("orders", "later");
  await t.test("passes: a reset to the parent's baseline", async () => {
    await kafka.reset();
    assert.deepEqual(await orders(), ["setup", "of the parent"]);
  });
  assert.deepEqual(await orders(), ["setup", "of the parent", "later"]);
});

describe("a test whose hooks don't all run", () => {
  test("fails: in its cleanup", () => kafka.produce("orders", "a"));
  test("passes: the next test", async () => assert.deepEqual(await orders(), ["setup"]));
});

describe("a second hook", () => {
  beforeEach(kafka.clean());
  test("passes: a later test", async () => assert.deepEqual(await orders(), ["setup"]));
});
