// What else people do in a day, on a small broker.

import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { confirm, env, fill, follow, inspect, post, press, readOnly, sees, small, stage, until } from "./browser.js";

/** @typedef {import("./browser.js").Walk} Walk */

/** @type {Walk} */
export async function aTopicsLife(open) {
  const page = await open(`${small}/`);
  await press(page, "New topic");
  await fill(page, { Name: "no spaces" });
  await press(page, "Create topic");
  await sees(page, "INVALID_TOPIC", "dialog");
  await fill(page, { Name: "drafts", Partitions: "2" });
  await inspect(page, "new-topic");
  await confirm(page, "Create topic");
  await press(page, "Send a record");
  await press(page, "Add a header");
  await fill(page, { Key: "k", Value: "first", "Header name": "by", "Header value": "hand" });
  await confirm(page, "Send");
  await sees(page, "first", "tbody");

  // More come than the live list keeps. None is lost or shown twice on the way back.
  for (let burst = 0; burst < 3; burst++) {
    await post(
      `${small}/v1/topics/drafts/records`,
      Array.from({ length: [40, 130, 45][burst] }, (_, i) => ({ value: `burst ${burst}, ${i}.` })),
    );
    await sees(page, `burst ${burst},`, "tbody");
  }
  for (let shown = 0; await page.getByRole("button", { name: "Older records" }).count();) {
    shown = await page.locator("tbody tr").count();
    await press(page, "Older records");
    await until("older records are shown", async () => (await page.locator("tbody tr").count()) > shown);
  }
  const places = await page.locator("tbody .open").allTextContents();
  assert.deepEqual([places.length, new Set(places).size], [216, 216]);
  await page.getByLabel("Header: name=value").fill("by=hand");
  await sees(page, /^1 record$/);

  await follow(page, "Settings");
  await press(page, "Change retention.ms");
  await fill(page, { Value: "3600000" });
  await confirm(page, "Save");
  await sees(page, "changed", "tbody");
  assert.equal((await (await fetch(`${small}/v1/topics/drafts`)).json()).config["retention.ms"], "3600000");
  await inspect(page, "settings");

  await post(`${small}/v1/groups/editors/offsets`, { topic: "drafts", offset: "end" });
  await follow(page, "Consumers");
  await follow(page, "editors");
  await press(page, "Reset offsets");
  await page.getByLabel("Reset to").selectOption("shift");
  await fill(page, { Records: "-5" });
  await sees(page, "replays 5");
  await inspect(page, "move");
  await confirm(page, "Reset offsets");
  await sees(page, /^10$/, ".summary");
  await press(page, "Delete group");
  await confirm(page, "Delete group");
  await sees(page, "There are no groups yet");

  await page.goto(`${small}/#/topics/drafts?tab=partitions`);
  await press(page, "Add partitions");
  await confirm(page, "Add partitions");
  await follow(page, "2");
  await sees(page, "There are no records yet");
  await follow(page, "Settings");
  await press(page, "Delete records");
  await confirm(page, "Delete records");
  await sees(page, /^0$/, ".summary");
  await press(page, "Delete topic");
  await confirm(page, "Delete topic");
  await sees(page, "notes");
  assert.equal(await page.locator("tbody tr").count(), 1);
}

/** @type {Walk} */
export async function theFirstViewNeedsNoCall(open) {
  const page = await open(`${small}/live`);
  await page.route("**/ui/api/**", (call) => call.abort());
  await until("the page comes with rows", async () => {
    await page.goto(`${small}/`); // it comes without them where the machine is very slow
    return page.locator("tbody").getByText("notes").count();
  });
}

/** @type {Walk} */
export async function schemas(open) {
  const page = await open(`${small}/#/schemas`);
  /** @param {object[]} more */
  const note = (...more) =>
    JSON.stringify({ type: "record", name: "Note", fields: [{ name: "text", type: "string" }, ...more] });
  await press(page, "New schema");
  await fill(page, { Subject: "notes-value", Schema: note() });
  await confirm(page, "Register");
  await press(page, "New version");
  await fill(page, { Schema: note({ name: "stars", type: "int" }) });
  await press(page, "Register");
  await sees(page, /stars/, "dialog [role=alert]");
  await fill(page, { Schema: note({ name: "stars", type: "int", default: 0 }) });
  await confirm(page, "Register");
  await follow(page, "Show changes since version 1");
  await sees(page, '"stars"', "pre");
  await inspect(page, "subject");
  await follow(page, "Schemas");
  await follow(page, "notes");

  await press(page, "Send a record");
  await sees(page, "Value subject");
  await fill(page, { Value: '{"text": "Buy tea", "stars": "many"}' });
  await press(page, "Send");
  await sees(page, "at /stars");
  await inspect(page, "send");
  await fill(page, { Value: '{"text": "Buy tea", "stars": 42}' });
  await confirm(page, "Send");
  await page.getByRole("searchbox", { name: "Search values" }).fill('"stars": 42');
  await page.keyboard.press("Enter");
  await sees(page, '"Buy tea"', ".panel");
  await inspect(page, "decoded");
  await press(page, "Hex");
  await sees(page, "0000 0000 020e 4275 79", ".panel");
  await follow(page, "Note, schema 2");
  await sees(page, "Version 2", ".tabs");
}

/** @type {Walk} */
export async function theBrokerRestarts(open) {
  await post(`${small}/v1/topics/notes/records`, { value: "before the crash" });
  const page = await open(`${small}/#/topics/notes?q=crash`);
  await sees(page, "before the crash");
  await stage("kill-small");
  await sees(page, "The broker is not responding");
  await sees(page, "before the crash");
  assert.equal(await stage("start-small"), null);
  await post(`${small}/v1/topics/notes/records`, { value: "after the crash" });
  await sees(page, "after the crash");
  await page.getByText("The broker is not responding").waitFor({ state: "detached" });
  assert.equal(await page.locator("tbody tr").count(), 2);
}

/** @type {Walk} */
export async function theTestsView(open) {
  const page = await open(`${small}/#/tests`);
  await press(page, "New fault");
  const group = 'it\'s $(false) `a` \\ "group"';
  await fill(page, { API: "OffsetCommit", Group: group, Times: "0" });
  assert.equal(
    await page.getByRole("group", { name: "Equivalent Go test code" }).textContent(),
    `b.Fail(t, kbrokertest.Fault{API: "OffsetCommit", Group: ${JSON.stringify(group)}, Error: "REQUEST_TIMED_OUT", Times: kbrokertest.Always})`,
  );
  const command = await page.getByRole("group", { name: "Equivalent curl command" }).innerText();
  await confirm(page, "Inject fault");
  execSync(command, { stdio: "pipe" });
  const [byPage, byCurl] = await (await fetch(`${small}/v1/faults`)).json();
  assert.equal(byPage.group, group);
  assert.deepEqual({ ...byCurl, id: byPage.id }, byPage);

  await press(page, "Take snapshot");
  await confirm(page, "Take snapshot");
  await press(page, "Advance");
  await confirm(page, "Advance");
  await sees(page, "1 h ahead");
  await post(`${small}/v1/scenarios`, { name: "redelivery" });
  await sees(page, "no member of a consumer group has fetched records");
  assert.equal(await stage("produce-without-acks"), null);
  await sees(page, "client careless produced to notes with acks=0");
  await sees(page, "Set acks=all");
  await inspect(page, "tests");
  await press(page, "Reset broker");
  await confirm(page, "Reset broker");
  await sees(page, "There are no faults");
  await sees(page, "There are no warnings");
  const records = async () => (await (await fetch(`${small}/v1/topics/notes`)).json()).partitions[0].endOffset;
  await post(`${small}/v1/topics/other/records`, { value: "after the reset" });
  assert.equal(await records(), 0);
  await press(page, "Restore filled");
  await confirm(page, "Restore snapshot");
  assert.equal((await fetch(`${small}/v1/topics/other`)).status, 404);
}

/** @type {Walk} */
export async function productionOnlyShows(open) {
  const page = await open(`${readOnly}/`, { httpCredentials: { username: "alice", password: "secret" } });
  await sees(page, "read only");
  await sees(page, "orders");
  assert.deepEqual(await page.locator("tbody .open").allTextContents(), ["orders"]);
  assert.equal(
    await page
      .locator("#views")
      .getByText(/Requests|Tests/)
      .count(),
    0,
  );
  await follow(page, "orders");
  await follow(page, "P0 0");
  await sees(page, "Copy link");
  assert.equal(await page.getByRole("button", { name: /Send/ }).count(), 0);
  await page.goto(`${readOnly}/#/topics/salaries`);
  await sees(page, "User:alice does not have the");

  const admin = await open(`${readOnly}/#/access`, { httpCredentials: { username: "admin", password: "secret" } });
  await follow(admin, "alice");
  await sees(admin, "billing");
  await inspect(admin, "rights");
}

/** @type {Walk} */
export async function aBrokerIsLost(open) {
  const page = await open(`${env("CLUSTER")}/#/brokers`);
  await sees(page, "Healthy");
  await stage("lose-broker");
  await sees(page, "Broker 3 is fenced");
  await sees(page, "No leader");
  await inspect(page, "trouble");
  await page.locator("tbody tr", { hasText: "No leader" }).click();
  await sees(page, "Broker 3 is out of sync");
  await sees(page, "is offline (");
  await sees(page, "Cluster unhealthy");
  await follow(page, "Records");
  await sees(page, "Some records could not be loaded");
}

/** Runs after aBrokerIsLost, because walks are sorted by name. @type {Walk} */
export async function aMajorityIsLost(open) {
  const page = await open(`${env("CLUSTER")}/#/brokers`);
  await stage("lose-majority");
  const cause = page.locator("#view .notice p").first();
  await cause.filter({ hasText: /^There is no controller.+Start the other nodes/ }).waitFor();
  await sees(page, "Broker 2 is missing");
  await sees(page, "56 partitions are offline");
  await inspect(page, "majority-brokers");

  await follow(page, "Topics");
  await sees(page, "3 unhealthy partitions");
  await inspect(page, "majority-topics");

  await follow(page, "Groups");
  await sees(page, "Groups may be missing");
  assert.equal(await page.getByText("There are no groups").count(), 0);
  await inspect(page, "majority-groups");

  await page.goto(`${env("CLUSTER")}/#/topics/copied`);
  await sees(page, "There is no controller");
  await sees(page, "could not be loaded completely");
  await sees(page, "Retrying");
  assert.equal(
    await page
      .getByText(/^Live$|There are no records/)
      .filter({ visible: true })
      .count(),
    0,
  );
  await inspect(page, "majority-records");

  await follow(page, "Partitions");
  await sees(page, "unavailable");
  await inspect(page, "majority-partitions");

  await follow(page, "Schemas");
  await page.locator("#view .load-problem").waitFor();
  await inspect(page, "majority-schemas");
}

/** @type {Walk} */
export async function aDiskIsFull(open) {
  const page = await open(`${env("FULL")}/#/brokers`);
  await sees(page, "The disk of broker 1 is full");
  await sees(page, "lower its retention.ms or retention.bytes, or delete it");
  await inspect(page, "full-brokers");

  await page.goto(`${env("FULL")}/#/topics/orders`);
  await sees(page, "lower its retention.ms or retention.bytes, or delete it");
  await sees(page, "P0 ");
  await inspect(page, "full-records");

  // This broker has the production profile, which disables some paths.
  for (const path of await page.locator("footer a:visible").all()) {
    const href = await path.getAttribute("href");
    assert.equal((await fetch(`${env("FULL")}/${href}`)).status, 200, `the footer links to ${href}`);
  }
}

/** @type {Walk} */
export async function aLogIsDamaged(open) {
  const page = await open(`${env("DAMAGED")}/#/topics`);
  await page.locator("#about .dot.bad").waitFor();
  await page.locator("tbody tr", { hasText: "damaged" }).click();
  await page.getByText(/^orders-0 is damaged on broker 1/).waitFor();
  await sees(page, "kbroker cluster scrub --accept-loss orders-0");
  await inspect(page, "damaged");
  assert.deepEqual(await (await fetch(`${env("DAMAGED")}/ui/api/topic/problems?topic=intact`)).json(), []);

  await stage("accept-loss");
  await page.locator("#about .dot:not(.bad, .unknown)").waitFor();
  await page.getByText("--accept-loss").waitFor({ state: "hidden" });
}

/** @type {Walk} */
export async function controlCharactersAreEscaped(open) {
  const group = encodeURIComponent("a\u202eb\u001bc");
  await post(`${env("DAMAGED")}/v1/groups/${group}/offsets`, { topic: "intact", offset: "start" });
  const page = await open(`${env("DAMAGED")}/#/groups/${group}`);
  await sees(page, "a\\u202eb\\u001bc");
  assert.equal(await page.title(), "a\\u202eb\\u001bc · kbroker");
}
