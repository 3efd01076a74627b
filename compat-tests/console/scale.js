// 10,000 topics, 2,000 groups, 1,000 requests a second, and records that pages choke on.

import assert from "node:assert/strict";
import { readFileSync, statSync } from "node:fs";
import { confirm, env, follow, inspect, markup, press, sees, shop, stage, until } from "./browser.js";
import { measureFirstViews } from "./first.js";

/** @typedef {import("./browser.js").Walk} Walk */

/** @type {Walk} */
export async function manyTopicsAndRequests(open) {
  await stage("begin-load");
  const page = await open(`${shop}/ui`);
  await sees(page, "1–50 of 10,000");
  assert.equal(await page.locator("tbody tr").count(), 50);
  await press(page, "Next");
  await sees(page, "51–100 of 10,000");
  await follow(page, "tenant-0099.events");
  await sees(page, "There are no records yet");
  await page.goBack();
  await until("the row has the focus again", () =>
    page.evaluate(() => scrollY > 500 && document.activeElement?.textContent === "tenant-0099.events"),
  );
  await page.reload();
  await until("the place is kept", () => page.evaluate(() => scrollY > 500));
  await page.getByRole("searchbox").fill("9876 EVENTS");
  await sees(page, "1 found");
  await follow(page, "Groups");
  await sees(page, "1–50 of 2,001");

  await follow(page, "Requests");
  const rows = () =>
    page.locator("tbody tr").evaluateAll((all) => all.map((row) => row.getAttribute("data-key")).join());
  await sees(page, "tenant-", "tbody");
  const first = await rows();
  await until("new requests are shown", async () => (await rows()) !== first);
  await page.keyboard.press("/");
  await page.keyboard.press("Enter");
  await sees(page, /Requests from this client|is no longer available/); // the journal has five seconds of these
  const opened = await rows();
  await sees(page, "Show new requests");
  assert.equal(await rows(), opened);
  assert.ok((await page.locator("tbody tr").count()) <= 100);

  const [browser, rounds] = [page.context().browser(), Number(env("KBROKER_FIRST_VIEWS"))];
  if (browser && rounds) {
    await page.close();
    await measureFirstViews(browser, rounds);
  }
  await stage("end-load");
}

/** @type {Walk} */
export async function oddRecords(open) {
  const page = await open(`${shop}/#/topics/oddities`);
  const stayedText = async () => {
    assert.equal(await page.locator("main img, main script, dialog img, dialog script").count(), 0);
    assert.notEqual(await page.title(), "run");
  };
  await follow(page, "P0 0");
  await sees(page, "Headers", ".panel");
  assert.equal(await page.locator(".panel").getByText(markup, { exact: true }).count(), 4);
  await stayedText();

  await follow(page, "P0 1");
  await sees(page, "00ff fe6b 07", ".panel");
  await sees(page, /"id": 12345678901234567890,\s+"price": 1\.10/, ".panel");
  await inspect(page, "binary");

  await page.getByRole("searchbox", { name: "Search values" }).fill("NEEDLE");
  await sees(page, "1 record", ".foot");
  await follow(page, "P0 2");
  await sees(page, "Save downloads all 20.0 MiB");
  /** @param {string} name */
  const download = async (name) => (await Promise.all([page.waitForEvent("download"), follow(page, name)]))[0].path();
  assert.equal(statSync(await download("Save value")).size, 20 * 2 ** 20 + 17);
  await press(page, "Resend");
  await confirm(page, "Send");
  await page.goto(`${shop}/#/topics/oddities?record=0:4`);
  await sees(page, "offset 4", ".panel");
  await sees(page, "Save downloads all 20.0 MiB");
  const lines = readFileSync(await download("Download"), "utf8")
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line));
  assert.deepEqual(
    lines.map((r) => r.key),
    [markup, { base64: "AP/+awc=" }, "huge", "gone", "huge"],
  );
  assert.ok(lines[2].value === lines[4].value && lines[3].value === null);

  await follow(page, "Consumers");
  await follow(page, markup);
  await sees(page, "The group has no active members");
  assert.equal(await page.locator("h1").textContent(), markup);
  await stayedText();
  await stage("ask-oddly");
  await page.goto(`${shop}/#/clients`);
  await follow(page, markup);
  await sees(page, "ListGroups", "tbody");
  await stayedText();
}
