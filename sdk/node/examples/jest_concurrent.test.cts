// Concurrent tests in Jest. The tests whose names start with "fails" must fail.
import { afterAll, beforeEach, describe, expect, test } from "@jest/globals";
import { startKbroker } from "kbroker";

const [kafka, shared] = [startKbroker({ topics: ["orders"] }), startKbroker()];
beforeEach(kafka.clean());
beforeEach(shared.keepData());
afterAll(() => Promise.all([kafka.stop(), shared.stop()]));

describe("concurrent tests", () => {
  test.concurrent("fails: a call", () => kafka.produce("orders", "a"));
  test.concurrent("fails: a call after await", async () => await (await kafka).produce("orders", "a"));
  test.concurrent("passes: shared data", () => shared.produce("orders", "a"));
  test.concurrent("passes: the owner of a cluster", async () => {
    const own = await kafka.cluster();
    await own.produce("orders", "a").finally(() => own.stop());
  });
});

describe("a service that an earlier test has started", () => {
  const orders: string[] = [];
  let sent: Promise<void>;
  test("passes: its start", () => {
    sent = new Promise((resolve) => {
      const timer = setInterval(() => {
        if (orders.length === 0) return;
        clearInterval(timer);
        resolve(kafka.produce("orders", ...orders));
      }, 1);
    });
  });
  test("passes: a call from its timer", async () => {
    orders.push("a");
    await sent;
    expect(await kafka.records("orders")).toHaveLength(1);
  });
});

test("passes: a later test", async () => expect(await kafka.records("orders")).toEqual([]));
