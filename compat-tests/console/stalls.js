// Groups that don't advance, for many reasons. No page may blame a record.

import assert from "node:assert/strict";
import {
  confirm,
  createTopic,
  env,
  follow,
  inspect,
  markup,
  press,
  resumeAfter,
  sees,
  shows,
  stage,
  until,
} from "./browser.js";

/** @typedef {import("./browser.js").Walk} Walk */
/** @typedef {import("./browser.js").Page} Page */

const broker = env("EVENTS");
const [resume, waits] = ["Resume after this record", "Waits for an open transaction"];
/** The actions of the three records before the committed offset. */
const passed = ["also skips 2 later records", "also skips 1 later record", "skips only this record"].map(
  (effect) => `${resume}A restart ${effect}`,
);
const offsets = ".stall tbody td:first-child";

/** @param {Page} page @param {string} group */
async function catchesUpAfterARestart(page, group) {
  assert.equal(await stage(`restart?group=${group}`), null);
  await until(
    `${group} has caught up`,
    async () => (await (await fetch(`${broker}/ui/api/group?group=${group}`)).json()).lag === 0,
  );
  await page.locator(".stall").waitFor({ state: "detached" });
}

/** @type {Walk} */
export async function anAutomaticCommitHasPassedTheBadRecord(open) {
  const page = await open(`${broker}/#/groups/auto`);
  await sees(page, "No progress");
  await shows(page, offsets, ["0", "1", "2", "Committed offset 3", "3", "4"]);
  await shows(page, ".stall td.do", [...passed, resume, resume]);
  await shows(page, ".stall td:has(.badge)", ["not JSONorder 2"]);
  await inspect(page, "stall-auto");
  await page.setViewportSize({ width: 360, height: 900 });
  await inspect(page, "stall-phone", false);
  await catchesUpAfterARestart(page, "auto");
}

/** @type {Walk} */
export async function aCommitForEachBatchStaysBeforeTheBadRecord(open) {
  const page = await open(`${broker}/#/groups/batch`);
  await shows(page, offsets, ["Committed offset 0", "0", "1", "2", "3", "4"]);
  assert.doesNotMatch(await page.locator(".stall").innerText(), /commits fail/);
  await resumeAfter(page, 2);
  await sees(page, "skips 3", "dialog");
  await confirm(page, "Resume");
  await catchesUpAfterARestart(page, "batch");
}

/** @type {Walk} */
export async function failingCommitsAreNamed(open) {
  const page = await open(`${broker}/#/groups/failing`);
  await sees(page, "The group's commits fail with OFFSET_METADATA_TOO_LARGE.");
  await inspect(page, "stall-failing");
  await follow(page, "OFFSET_METADATA_TOO_LARGE");
  await sees(page, "OFFSET_METADATA_TOO_LARGE", ".panel");
}

/** @type {Walk} */
export async function lagWithoutACommitIsNotGreen(open) {
  const page = await open(`${broker}/#/groups/new`);
  await sees(page, "Lag and no commit yet in partition 0 of five");
  await shows(page, ".summary .badge.warn", ["No commit"]);
  await shows(page, offsets, ["No committed offset", "0", "1", "2", "3", "4"]);
  await page.goto(`${broker}/#/groups/waiting`);
  await sees(page, "A possible cause is the open transaction that starts at offset 0 of open-0.");
  await sees(page, "Its transactional ID is unfinished.");
  await shows(page, ".stall td.do", [waits]);
  await inspect(page, "stall-no-commit");
}

/** @type {Walk} */
export async function onlyVisibleRecordsAreCounted(open) {
  const page = await open(`${broker}/#/groups/before`);
  await shows(page, offsets, "16 17 18,Committed offset 19,19 20 22 24 25 26 27".split(/(?<=\d) |,/));
  await shows(page, ".stall td.do", [...passed, ...Array(5).fill(resume), waits, waits]);
  await inspect(page, "stall-transactions", false);
  await follow(page, "Earlier records");
  await shows(page, offsets, "6 7 8 9 10 11 12 13 14 15".split(" "));
  await follow(page, "Committed offset 19");
  await sees(page, "aborted", ".stall");
  await follow(page, "Later records");
  await shows(page, offsets, ["28", "29"]);
  await shows(page, ".stall td.do", [waits, waits]);
  await follow(page, "Committed offset 19");
  await resumeAfter(page, 24);
  await sees(page, "skips 3", "dialog");
}

/** @type {Walk} */
export async function aPassedTransactionIsOnlyAPossibleCause(open) {
  const page = await open(`${broker}/#/groups/beyond`);
  await sees(page, "A possible cause is the open transaction that starts at offset 26 of long-0.");
  await shows(page, ".stall td.do", [
    `${resume}A restart also skips up to 2 later records`,
    `${resume}A restart also skips up to 1 later record`,
    passed[2],
    resume,
    waits,
    waits,
  ]);
  await inspect(page, "stall-beyond", false);
}

/** @type {Walk} */
export async function aRecreatedTopicShowsItsOwnRecords(open) {
  /** @param {string} run */
  async function runTest(run) {
    await createTopic("again", Array(12).fill({ value: run }));
    assert.equal(await stage("join?group=again"), null);
  }
  await runTest("first run");
  const page = await open(`${broker}/#/groups/again`);
  await sees(page, "first run", ".stall");
  assert.ok((await fetch(`${broker}/v1/topics/again`, { method: "DELETE" })).ok);
  await runTest("second run");
  await sees(page, "second run", ".stall");
}

/** @param {string} username */
const as = (username) => ({ httpCredentials: { username, password: "secret" } });

/** @type {Walk} */
export async function anOpenTransactionIsNotSkipped(open) {
  for (const user of ["admin", "alice"]) {
    const page = await open(`${env("HELD")}/#/groups/billing`, as(user));
    await sees(page, "An open transaction blocks read_committed consumers at offset 1 of orders-0.");
    const notice = await page.locator(".stall").innerText();
    assert.equal(notice.includes(`Its transactional ID is ${markup}.`), user === "admin", notice);
    assert.equal(await page.getByRole("button", { name: "Reset offsets" }).count(), 1);
    await shows(page, ".stall td.do", [passed[2], waits]); // resuming after offset 0 leaves the committed offset at 1
    await inspect(page, `transaction-${user}`, user === "admin");
  }
}

/** @type {Walk} */
export async function aPartitionWaitsForItsTurn(open) {
  const page = await open(`${env("HELD")}/#/groups/worker`, as("admin"));
  await sees(page, "Waiting", "table");
  assert.doesNotMatch(await page.locator("main").innerText(), /Stalled|No progress|Resume after/);
  await inspect(page, "waiting", false);
}

/** @type {Walk} */
export async function theUserChoosesAmongTheStallsOfOneMember(open) {
  const page = await open(`${env("HELD")}/#/groups/mailer`, as("admin"));
  await sees(page, "No progress");
  await sees(page, "valid mail");
  await follow(page, "mails-1 (stalled)");
  await sees(page, "broken mail");
  await inspect(page, "several-stalls");
  await press(page, resume);
  await sees(page, "skips 1", "dialog");
  await confirm(page, "Resume");

  const { list } = await (await page.request.get(`${env("HELD")}/ui/api/group?group=mailer`)).json();
  for (const { partition, committed } of list.rows) assert.equal(committed, partition === 1 ? 1 : 0);
}
