// Groups that don't advance, although their next record is valid.

import assert from "node:assert/strict";
import { confirm, env, follow, inspect, markup, press, sees } from "./browser.js";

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

/** @type {Walk} */
export async function theUserChoosesAmongTheStallsOfOneMember(open) {
  const page = await open(`${env("HELD")}/#/groups/mailer`, as("admin"));
  await sees(page, "No progress");
  assert.doesNotMatch(await page.locator("main").innerText(), /valid mail|Skip this record/);
  await sees(page, "The broker can't tell which record is the cause");

  await follow(page, "mails-0");
  await sees(page, "valid mail");
  await sees(page, "This record may be valid.");
  await follow(page, "mails-1");
  await sees(page, "broken mail");
  await inspect(page, "several-stalls");
  await press(page, "Skip this record");
  await sees(page, "skips 1", "dialog");
  await confirm(page, "Skip record");

  const { list } = await (await page.request.get(`${env("HELD")}/ui/api/group?group=mailer`)).json();
  for (const { partition, committed } of list.rows) assert.equal(committed, partition === 1 ? 1 : 0);
}
