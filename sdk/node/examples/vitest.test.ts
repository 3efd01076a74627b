import { startKbroker } from "kbroker";
import { afterAll, beforeEach, expect, test, vi } from "vitest";

const kafka = await startKbroker({ topics: ["orders"] });
beforeEach(kafka.clean());
afterAll(() => kafka.stop());

test.each(["first", "second"])("each test begins clean: %s", async (value) => {
  await kafka.produce("orders", value);
  expect((await kafka.records("orders")).map((record) => record.text)).toEqual([value]);
});

const withTopic = test.extend({ topic: "orders" });

withTopic("fake timers and fixtures", async ({ topic }) => {
  vi.useFakeTimers();
  await kafka.produce(topic, { sum: 5 });
  expect((await kafka.records(topic, 1))[0].json()).toEqual({ sum: 5 });
  vi.useRealTimers();
});

kafka.eachScenario(test, "offsets", async () => {
  await kafka.produce("orders", "a", "b");
  expect((await kafka.records("orders")).map((record) => record.offset)).toEqual([0, 2]);
}, ["offset-gaps"]);

test.runIf(process.env.SHOW_REPORT)("a test that fails shows the broker's report", async () => {
  await using _fault = await kafka.fail({ api: "Produce", error: "NOT_ENOUGH_REPLICAS" });
  await kafka.caughtUp("billing", { timeout: 1 });
});
