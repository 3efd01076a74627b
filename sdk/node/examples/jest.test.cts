// With testEnvironment: "kbroker/jest", which only the report of a failed test needs.
import { afterAll, beforeEach, expect, jest, test } from "@jest/globals";
import { startKbroker } from "kbroker";

const kafka = startKbroker({ topics: ["orders"] }); // no await: its methods wait for the start
beforeEach(kafka.clean());
afterAll(() => kafka.stop());

test.each(["first", "second"])("each test begins clean: %s", async (value) => {
  await kafka.produce("orders", value);
  expect((await kafka.records("orders")).map((record) => record.text)).toEqual([value]);
});

test("fake timers and bytes", async () => {
  jest.useFakeTimers();
  await kafka.produce("orders", Buffer.from([0, 255]), new Uint8Array([254]));
  expect((await kafka.records("orders")).map((record) => record.value?.toString("hex"))).toEqual(["00ff", "fe"]);
  jest.useRealTimers();
});

kafka.eachScenario(test, "offsets", async () => {
  await kafka.produce("orders", "a", "b");
  expect((await kafka.records("orders")).map((record) => record.offset)).toEqual([0, 2]);
}, ["offset-gaps"]);

(process.env.SHOW_REPORT ? test : test.skip)("a test that fails shows the broker's report", async () => {
  await using _fault = await kafka.fail({ api: "Produce", error: "NOT_ENOUGH_REPLICAS" });
  await kafka.caughtUp("billing", { timeout: 1 });
});
