// One call registers a test for each scenario.
import assert from "node:assert/strict";
import { after, beforeEach, test, type TestContext } from "node:test";
import { startKbroker } from "kbroker";

const kafka = await startKbroker({ topics: ["orders"] });
beforeEach(kafka.clean());
const ran: string[] = [];

async function body(t: TestContext): Promise<void> {
  await kafka.produce("orders", "a", "b");
  const [state] = await kafka.scenarios();
  ran.push(`${t.name} ${state.name} ${state.evidence.length}`);
  assert.deepEqual(await kafka.warnings(), []);
}

kafka.eachScenario(test, "usual", body);
kafka.eachScenario(test, "chosen", body, ["rejected-batch", { name: "offset-gaps", topic: "other" }]);

test("each test had its scenario", () => {
  assert.deepEqual(ran, [
    "usual [redelivery] redelivery 0",
    "usual [rebalance] rebalance 0",
    "usual [offset-gaps] offset-gaps 2",
    "usual [late-partition] late-partition 0",
    "chosen [rejected-batch] rejected-batch 0",
    "chosen [offset-gaps] offset-gaps 0",
  ]);
});
after(() => kafka.stop());
