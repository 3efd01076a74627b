// Groups that don't advance, although their next record is valid.

import assert from "node:assert/strict";
import { env, inspect, markup, sees } from "./browser.js";

/** @typedef {import("./browser.js").Walk} Walk */

/** @param {string} username */
const as = (username) => ({ httpCredentials: { username, password: "secret" } });

/** @type {Walk} */
export async function anOpenTransactionIsNotSkipped(open) {
  for (const user of ["admin", "alice"]) {
    const page = await open(`${env("HELD")}/#/groups/billing`, as(user));
    await sees(page, "An open transaction blocks read_committed consumers at offset 1.");
    const notice = await page.locator(".stall").innerText();
    assert.equal(notice.includes(`Its transactional ID is ${markup}.`), user === "admin", notice);
    assert.equal(await page.getByRole("button", { name: "Reset offsets" }).count(), 1);
    assert.equal(await page.getByRole("button", { name: "Skip this record" }).count(), 0);
    await inspect(page, `transaction-${user}`, user === "admin");
  }
}

/** @type {Walk} */
export async function aPartitionWaitsForItsTurn(open) {
  const page = await open(`${env("HELD")}/#/groups/worker`, as("admin"));
  await sees(page, "Waiting", "table");
  assert.doesNotMatch(await page.locator("main").innerText(), /Stalled|No progress|Skip this record/);
  await inspect(page, "waiting", false);
}
