// The pages of the groups of incidents_test.go.

import assert from "node:assert/strict";
import { env, inspect, inspectDialog, press, sees, shows } from "./browser.js";

/** @typedef {import("./browser.js").Walk} Walk */

const groups = `${env("EVENTS")}/#/groups`;

/** @type {Walk} */
export async function aHotPartitionHasRatesAndNoRecordIsOffered(open) {
  const page = await open(`${groups}/hot`);
  await sees(page, "Waiting", "table");
  await sees(page, "Committed/s", "table");
  await sees(page, /\d (s|min) old/, "table");
  assert.doesNotMatch(await page.locator("main").innerText(), /Stalled|No progress|Resume after/);
  await inspect(page, "incident-hot");
  await page.setViewportSize({ width: 360, height: 900 });
  await inspect(page, "incident-hot-phone", false);
}

/** @type {Walk} */
export async function aStormListsItsRebalancesAndTheNextRecords(open) {
  const page = await open(`${groups}/storm`);
  await sees(page, "No progress");
  await sees(page, "Resume after this record", ".stall");
  await sees(page, "poll timeout has expired", ".rebalances");
  assert.equal(await page.locator(".rebalances tbody tr").count(), 10);
  await page.setViewportSize({ width: 1280, height: 1700 });
  await inspect(page, "incident-storm");
}

/** @type {Walk} */
export async function aDeployGetsNoVerdict(open) {
  const page = await open(`${groups}/deploying`);
  await sees(page, "members left", ".rebalances");
  await shows(page, ".notice", []);
}

/** @type {Walk} */
export async function aGroupWithoutMembersHasTwoFactsAndItsResetWarns(open) {
  const page = await open(`${groups}/flink`);
  await sees(page, "An open transaction blocks read_committed consumers at offset 0 of flink-0.", ".blocked");
  await sees(page, "The group has no members", ".unattended");
  await inspect(page, "incident-flink");
  await press(page, "Reset offsets");
  await sees(page, "Stop them first", "dialog");
  assert.doesNotMatch(await page.getByRole("dialog").innerText(), /open transaction/);
  await page.getByLabel("Reset to").selectOption("end");
  await sees(page, "This skips into the open transaction that starts at offset 0 of flink-0.", "dialog");
  await inspectDialog(page);
}
