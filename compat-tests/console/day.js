// The day of a developer whose consumer stands still, by keyboard alone.

import assert from "node:assert/strict";
import { inspect, picture, sees, shop, stage, until } from "./browser.js";

/** @typedef {import("./browser.js").Page} Page */

/** Presses Tab until the control with this text has the focus, then Enter. @param {Page} page @param {string} text */
async function reach(page, text, key = "Tab") {
  for (let presses = 0; (await page.evaluate(() => document.activeElement?.textContent)) !== text; presses++) {
    assert.ok(presses < 40, `the keyboard doesn't get to ${text}`);
    await page.keyboard.press(key);
  }
  await page.keyboard.press("Enter");
}

/** @param {Page} page @param {string} text */
async function search(page, text) {
  await page.keyboard.press("/");
  await page.keyboard.type(text);
}

/** @type {import("./browser.js").Walk} */
export async function aConsumerStalls(open) {
  const page = await open(`${shop}/`);
  await sees(page, "orders");
  await reach(page, "Groups");
  await sees(page, "1 stalled group");
  await search(page, "bill");
  await page.keyboard.press("Enter");
  await sees(page, /No progress for .* in partition 1 of orders/);
  await sees(page, '"sum":12,50');
  await inspect(page, "group");
  await picture(page, "group");

  await reach(page, "45");
  await sees(page, "Not valid JSON", ".panel");
  await reach(page, "Copy link");
  const copied = () => page.evaluate(() => navigator.clipboard.readText());
  await until("the link is copied", copied);
  const link = await copied();
  assert.equal(link, `${shop}/#/topics/orders?record=1%3A45`);
  await sees(await open(link), "Jürgen Müller", ".panel"); // a colleague

  await page.bringToFront();
  await page.goBack();
  await sees(page, "No progress");
  await page.locator(".stall tr[aria-current] + tr .open").focus(); // the records before it have the same button
  await reach(page, "Resume after this record");
  await sees(page, "skips 1", "dialog");
  await sees(page, "all are evicted first", "dialog");
  await inspect(page, "skip");
  await reach(page, "Resume");
  await page.getByRole("dialog").waitFor({ state: "detached" });
  await until("billing has gone on", () => stage("billed?order=A-1045"));
  await page.getByText("No progress").waitFor({ state: "detached" });
  assert.equal(await stage("billed?order=A-1042"), null);

  await stage("fix-billing");
  await reach(page, "Topics", "Shift+Tab");
  await sees(page, "payments");
  await search(page, "orders");
  await sees(page, "2 found");
  for (const key of ["ArrowDown", "ArrowDown", "ArrowUp", "Enter"]) await page.keyboard.press(key);
  await sees(page, "Consumers");
  await search(page, "müller");
  await page.keyboard.press("Enter");
  await sees(page, "Not valid JSON", ".panel");
  await reach(page, "Resend");
  await inspect(page, "send-again");
  await page.keyboard.press("Control+Enter");
  await page.getByRole("dialog").waitFor({ state: "detached" });
  await until("the order is billed", async () => (await stage("billed?order=A-1042")) === 12.5);

  await page.keyboard.press("Escape");
  await page.locator(".panel").waitFor({ state: "detached" });
  assert.equal(await page.evaluate(() => document.activeElement?.textContent), "P1 45");
  await page.keyboard.press("Escape");
  await sees(page, "payments");
}
