// Concurrent tests and fixtures in Vitest. The tests whose names start with "fails" must fail.
import { startKbroker } from "kbroker";
import { afterAll, beforeEach, describe, expect, test } from "vitest";
import { meeting } from "./meeting.cjs";

const kafka = await startKbroker({ topics: ["orders"] });
const orders = async (): Promise<unknown[]> => (await kafka.records("orders")).map((record) => record.text);
beforeEach(kafka.clean());
afterAll(() => kafka.stop());

describe("tests that write", () => {
  const meet = meeting(2);
  test.concurrent("fails: the writer", () => kafka.produce("orders", "a").then(meet));
  test.concurrent("fails: the other", () => meet());
});

describe("tests that only read, or have a cluster", () => {
  const meet = meeting(2);
  test.concurrent("passes: the reader", async () => expect(await meet().then(orders)).toEqual([]));
  test.concurrent("passes: the owner of a cluster", async () => {
    await using own = await kafka.cluster();
    await own.produce("orders", "a").finally(meet);
  });
});

describe("a fixture for all tests, as in the README", () => {
  const withOrder = test.extend<{ order: string }>({
    // oxlint-disable-next-line no-empty-pattern
    order: async ({}, use) => {
      await kafka.produce("orders", "five");
      await use("five");
    },
  });
  beforeEach<{ order: string }>(({ order: _order }) => {});

  withOrder("skips itself", ({ skip }) => skip());
  for (const n of [1, 2]) withOrder(`passes: fixture ${n}`, async () => expect(await orders()).toEqual(["five"]));
});
