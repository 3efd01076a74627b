// Lists find what they show, and stay right while transactions end and brokers fail.

import assert from "node:assert/strict";
import {
  choose,
  createTopic,
  download,
  env,
  follow,
  inspect,
  post,
  press,
  search,
  sees,
  shows,
  stage,
  until,
} from "./browser.js";

/** @typedef {import("./browser.js").Walk} Walk */
/** @typedef {import("./browser.js").Page} Page */

const [broker, cluster] = [env("EVENTS"), env("CLUSTER")];

/** Loads the next page of records, and reports whether there was one. @param {Page} page */
async function loadOlder(page) {
  const foot = page.locator(".foot");
  await foot.filter({ hasText: /^[\d,]+ records/ }).waitFor();
  const before = await foot.innerText();
  if (!before.includes("Older records")) return false;
  const last = () => page.locator("tbody .open").last().innerText();
  const lastBefore = await last();
  await press(page, "Older records");
  await until("older records are shown", async () => (await last()) !== lastBefore);
  return true;
}

/** @type {Walk} */
export async function stringsAreFoundAsTheyAreShown(open) {
  await createTopic("escapes", [
    { value: { name: 'a "quoted" name' } },
    { value: { name: "C:\\temp" } },
    { value: { name: "other" } },
  ]);
  const page = await open(`${broker}/#/topics/escapes?column=value.name`);
  await search(page, 'a "quoted" name');
  await shows(page, ".match", ['a "quoted" name', 'a \\"quoted\\" name']);
  await search(page, "C:\\temp");
  await shows(page, ".match", ["C:\\temp", "C:\\\\temp"]);
}

/** @type {Walk} */
export async function pendingRowsFollowTheirTransactions(open) {
  const page = await open(`${broker}/#/topics/undecided?record=0:1`);
  await shows(page, "tbody .badge", ["pending", "pending"]);
  await sees(page, "Not visible to read_committed consumers yet", ".panel");
  for (const id of ["kept", "dropped"]) assert.equal(await stage(`end?id=${id}`), null);
  await shows(page, "tbody td:has(.badge)", ["aborteddropped"]);
  await sees(page, "Aborted: never visible", ".panel");
}

/** @type {Walk} */
export async function theFooterCountsAllMatches(open) {
  await createTopic(
    "many",
    Array.from({ length: 1000 }, (_, i) => ({ value: i % 3 === 2 ? "miss" : "hit" })),
  );
  const page = await open(`${broker}/#/topics/many?q=hit`);
  while (await loadOlder(page));
  await shows(page, ".foot", ["667 records, of which the last 500 are shown"]);
}

/** @type {Walk} */
export async function aHeadersMatchIsInItsRow(open) {
  await createTopic("traced", [{ value: "a", headers: { source: "shop", "trace-id": `${"0".repeat(300)}4f2a` } }]);
  const page = await open(`${broker}/#/topics/traced?header=4f2`);
  await shows(page, "tbody .match", ["4f2"]);
  await sees(page, "trace-id", "tbody");
  await inspect(page, "header-match");
}

/** @type {Walk} */
export async function aNumberIsAFilter(open) {
  await createTopic(
    "numbered",
    ["AAAABQ==", "AAAANQ==", "AAAABQ=="].map((base64) => ({ key: { base64 }, value: "v" })),
  );
  const page = await open(`${broker}/#/topics/numbered?keyAs=integer&record=0:0`);
  await press(page, "Filter by this value");
  await shows(page, "tbody .open", ["P0 2", "P0 0"]);
  assert.equal((await download(page)).length, 2);
  await inspect(page, "number-filter", false);
}

/** @type {Walk} */
export async function jsonMayHaveADelCharacter(open) {
  await createTopic("deleted", [{ value: '{"state":"ok","text":"a\x7fb"}' }, { value: '{"state":"bad"}' }]);
  const page = await open(`${broker}/#/topics/deleted?record=0:0`);
  await sees(page, '"a\\u007fb"', ".panel");
  await choose(page, '"ok"', "Filter by this value");
  await shows(page, "tbody .open", ["P0 0"]);
}

/** @type {Walk} */
export async function aLeaderChangeLosesNoRecords(open) {
  const total = 300;
  await post(`${cluster}/v1/topics`, { name: "moving", partitions: 3, replicas: 3 });
  await post(
    `${cluster}/v1/topics/moving/records`,
    Array.from({ length: total }, (_, i) => ({ partition: i % 3, value: `r${i}` })),
  );
  const page = await open(`${cluster}/#/topics/moving`);
  assert.ok(await loadOlder(page));

  // A broker that is cut off stays the leader until it is fenced.
  await post(`${cluster}/v1/brokers/3/cutoff`, {});
  const file = fetch(`${cluster}/ui/api/records/download?topic=moving`).then((response) => response.text());
  while (await loadOlder(page));
  const places = await page.locator("tbody .open").allTextContents();
  assert.deepEqual([places.length, new Set(places).size], [total, total]);
  assert.equal((await file).trimEnd().split("\n").length, total);
  await post(`${cluster}/v1/brokers/3/connect`, {});
}

/** Runs last, because walks are sorted by name. @type {Walk} */
export async function twoOfThreeBrokersAreKilled(open) {
  await post(`${cluster}/registry/subjects/moving-value/versions`, { schema: '"string"' });
  const page = await open(`${cluster}/#/brokers`);
  await sees(page, "Healthy");
  await post(`${cluster}/v1/brokers/2/cutoff`, {}); // so that nobody is told
  await post(`${cluster}/v1/brokers/3/cutoff`, {});
  for (const id of [2, 3]) await post(`${cluster}/v1/brokers/${id}/kill`, {});
  await sees(page, "There is no controller");
  await shows(page, "table[aria-label=Brokers] .badge.good", ["Active"]);
  await sees(page, /Broker \d is not responding/);
  await inspect(page, "killed-brokers", false);
  for (const view of ["Brokers", "Groups", "Schemas"]) {
    await follow(page, view);
    await page.locator("#view .load-problem").first().waitFor();
    assert.doesNotMatch((await page.locator(".notice").allInnerTexts()).join(), /127\.0\.0\.1/);
  }
  await sees(page, "The schemas could not be loaded");
  await inspect(page, "killed-schemas", false);
}
