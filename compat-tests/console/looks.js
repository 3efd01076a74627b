// Every view in the light, in the dark and on a phone.

import assert from "node:assert/strict";
import { confirm, follow, inspect, picture, press, sees, shop } from "./browser.js";

/** @typedef {import("./browser.js").Walk} Walk */

/** Each view's name, its address, and a text that shows that it is there. */
const views = [
  ["topics", "topics", "2 groups"],
  ["records", "topics/orders?record=0:44", "trace-id"],
  ["partitions", "topics/payments?tab=partitions", "End offset"],
  ["groups", "groups", "Stalled"],
  ["group", "groups/billing", "No progress"],
  ["clients", "clients", "shipping-1"],
  ["requests", "requests", "OffsetCommit"],
  ["brokers", "brokers", "Directory"],
  ["tests", "tests", "There are no snapshots"],
];

/** @param {import("./browser.js").Page} page @param {string} look */
async function visitAll(page, look) {
  for (const [name, address, text] of views) {
    await page.goto(`${shop}/#/${address}`);
    await sees(page, look === "phone" && name === "topics" ? "orders" : text, "#view :is(.card, .notice)");
    await inspect(page, `${name}-${look}`, look === "light" || name === "records" || name === "group");
  }
}

/** @type {Walk} */
export async function inTheLight(open) {
  const page = await open(`${shop}/`);
  await visitAll(page, "light");
  await page.goto(`${shop}/#/topics/orders?from=43&record=0:44`);
  await sees(page, "trace-id");
  await sees(page, "invalid JSON");
}

/** @type {Walk} */
export async function inTheDark(open) {
  const page = await open(`${shop}/`, { colorScheme: "dark" });
  await visitAll(page, "dark");

  await page.goto(`${shop}/#/requests?api=OffsetCommit&group=shipping`);
  await page.locator("tbody tr").first().click();
  await press(page, "Make this fail");
  await sees(page, 'Group: "shipping", ClientID: "shipping-1", Error: "COORDINATOR_NOT_AVAILABLE", Times: 2}');
  await inspect(page, "fault");
  await confirm(page, "Inject fault");
  await follow(page, "Requests from this client");
  await page.getByLabel("Fetches and heartbeats").uncheck();
  await page.locator("tbody").getByText("COORDINATOR_NOT_AVAILABLE").first().click();
  await sees(page, "injected", "tbody");
  await sees(page, "A fault or scenario injected this error.", ".panel");
  assert.equal(await page.locator(".panel").getByText("is not ready yet").count(), 0);
  await picture(page, "requests");

  await press(page, "Toggle dark mode");
  await page.reload();
  await sees(page, "Requests");
  assert.equal(await page.locator("header").evaluate((e) => getComputedStyle(e).backgroundColor), "rgb(255, 255, 255)");
}

/** A window of 320 pixels is also what a zoom of 400 % leaves of a laptop's. @type {Walk} */
export async function onAPhone(open) {
  const page = await open(`${shop}/`, { viewport: { width: 360, height: 740 }, hasTouch: true, isMobile: true });
  await visitAll(page, "phone");
  await page.setViewportSize({ width: 320, height: 640 });
  await page.goto(`${shop}/#/topics/orders?from=start`);
  await sees(page, "P0 0");
  await inspect(page, "list-phone");
  await page.locator("tbody tr").first().tap();
  await page.getByRole("button", { name: "Resend" }).tap();
  await inspect(page, "send-phone");
  await press(page, "Cancel");
  await press(page, "Close");
  await sees(page, "P0 0");
}
