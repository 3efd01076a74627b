// Dialogs show all their controls, send what they show, and report what has happened.

import assert from "node:assert/strict";
import { confirm, createTopic, env, fill, inspect, inspectDialog, post, press, sees, until } from "./browser.js";

/** @typedef {import("./browser.js").Walk} Walk */
/** @typedef {import("./browser.js").Page} Page */

const broker = env("EVENTS");
const note = JSON.stringify({ type: "record", name: "Note", fields: [{ name: "text", type: "string" }] });

/** @param {string} subject */
const register = (subject) => post(`${broker}/registry/subjects/${subject}/versions`, { schema: note });

/** @param {string} topic @param {number} offset */
const recordAt = async (topic, offset) =>
  (await fetch(`${broker}/ui/api/record?topic=${topic}&partition=0&offset=${offset}`)).json();

/**
 * Creates a link that mirrors a new topic, and opens its page.
 * @param {Parameters<Walk>[0]} open @param {string} topic
 */
async function openLink(open, topic) {
  await createTopic(topic, [{ value: "first" }], env("SOURCE"));
  const body = JSON.stringify({ from: [env("SOURCE_ADDRESS")], topics: [topic] });
  const headers = { "Content-Type": "application/json" };
  assert.ok((await fetch(`${env("COPY")}/follow/${topic}`, { method: "PUT", body, headers })).ok);
  const page = await open(`${env("COPY")}/#/links`);
  const link = page.getByRole("region", { name: `Link ${topic}` });
  await link.getByText("Following").waitFor();
  /** @param {string} name */
  const command = (name) => link.getByRole("button", { name, exact: true }).click();
  return { page, link, command };
}

/** The other walks inspect the dialogs that they confirm. @type {Walk} */
export async function allControlsAreVisible(open) {
  const { page, command } = await openLink(open, "visible");
  for (const name of ["Promote", "Stop", "Edit", "Pause"]) {
    await command(name);
    await inspectDialog(page);
    await press(page, "Cancel");
  }

  await createTopic("looked-at", [{ value: "a", headers: { trace: "4f2" } }]);
  await post(`${broker}/v1/faults`, { api: "ListGroups", clientId: "nobody", error: "REQUEST_TIMED_OUT" });
  await fetch(`${broker}/v1/snapshots/kept`, { method: "PUT" });
  const other = await open(`${broker}/`);
  for (const [address, ...names] of [
    ["topics/looked-at?record=0:0", "Resend"],
    ["tests", "Remove all", "Remove fault 1", "Freeze", "Delete kept"],
  ]) {
    await other.goto(`${broker}/#/${address}`);
    for (const name of names) {
      await press(other, name);
      await inspectDialog(other);
      await press(other, "Cancel");
    }
  }
}

/** @type {Walk} */
export async function stopShowsItsWarnings(open) {
  const { page, command } = await openLink(open, "stopped");
  await command("Stop");
  assert.match(await confirm(page, "Stop"), /had not been promoted, and may be missing records: stopped/);
}

/** @type {Walk} */
export async function promoteShowsTheLinksNotes(open) {
  const { page, link, command } = await openLink(open, "promoted");
  await link.getByText("ACLs are copied but not enforced").waitFor();
  assert.equal(await page.locator(".load-problem").count(), 0, "a note is no failure to load");
  await command("Promote");
  await page.getByLabel("Force").check();
  assert.match(await confirm(page, "Promote"), /ACLs are copied but not enforced/);
}

/** @type {Walk} */
export async function aMirrorsRecordsCannotBeDeleted(open) {
  const { page } = await openLink(open, "mirrored");
  await page.goto(`${env("COPY")}/#/topics/mirrored?tab=settings`);
  await press(page, "Delete records");
  await press(page, "Delete records");
  await sees(page, "is a read-only mirror of cluster link mirrored", "dialog");
}

/** @type {Walk} */
export async function aLostResponseIsNoFailure(open) {
  await createTopic("lost", []);
  const page = await open(`${broker}/#/topics/lost`);
  await page.route("**/ui/api/records?*", (call) => call.fetch().then(() => call.abort()));
  await press(page, "Send a record");
  await fill(page, { Value: "arrived" });
  await press(page, "Send");
  await sees(page, "The record may have been written", "dialog");
  await sees(page, "arrived", "tbody");
}

/** @type {Walk} */
export async function anEmptyKeyIsNull(open) {
  await createTopic("keys", []);
  const page = await open(`${broker}/#/topics/keys`);
  for (const [offset, [form, Key, want]] of [
    ["Text", "", "null"],
    ["Hex", "0x", "text"],
  ].entries()) {
    await press(page, "Send a record");
    for (const option of ["JSON", form]) await page.getByLabel("Key as").selectOption(option);
    await fill(page, { Key });
    await confirm(page, "Send");
    const { key } = await recordAt("keys", offset);
    assert.deepEqual([key.form, key.bytes], [want, 0]);
  }
}

/** @type {Walk} */
export async function resendKeepsWhatWasNotEdited(open) {
  const headers = [
    { key: "none", value: null },
    { key: "trace", value: "at a\r\nat b" },
    { key: "more", value: "x\ny" },
  ];
  await createTopic("exact", [{ value: "one\r\ntwo\nthree\rfour", headers }]);
  const page = await open(`${broker}/#/topics/exact?record=0:0`);
  await press(page, "Resend");
  await page.getByLabel("Header name").nth(0).fill("nothing");
  await page.getByLabel("Header name").nth(1).fill("stack");
  /** @param {import("playwright-core").Locator} field @param {string} where @param {string} text */
  const type = (field, where, text) => field.press(`Control+${where}`).then(() => page.keyboard.type(text));
  await type(page.getByLabel("Header value").nth(2), "End", "z");
  const value = page.getByRole("dialog").getByLabel("Value", { exact: true });
  await type(value, "Home", "zero\n");
  await type(value, "End", "!");
  await confirm(page, "Send");

  const sent = await recordAt("exact", 1);
  assert.equal(sent.value.text, "zero\r\none\r\ntwo\nthree\rfour!");
  assert.deepEqual(
    sent.headers.map((/** @type {any} */ h) => [h.name.text, h.value.form, h.value.text]),
    [
      ["nothing", "null", ""],
      ["stack", "text", "at a\r\nat b"],
      ["more", "text", "x\nyz"],
    ],
  );
}

/** @type {Walk} */
export async function resendNoticesAnotherRecord(open) {
  await createTopic("again", [{ value: "old" }]);
  const page = await open(`${broker}/#/topics/again?record=0:0`);
  await press(page, "Resend");
  await fetch(`${broker}/v1/topics/again`, { method: "DELETE" });
  await createTopic("again", [{ value: "new" }]);
  await press(page, "Send");
  await sees(page, "holds a different record", "dialog");
  assert.match((await recordAt("again", 1)).error, /there is no offset 1/);
}

/** @type {Walk} */
export async function theSubjectFollowsTheTopic(open) {
  for (const topic of ["plain", "notes"]) await createTopic(topic, []);
  for (let i = 0; i < 60; i++) await register(`all-${i}-notes-value`);
  await register("notes-value");
  const page = await open(`${broker}/#/topics/notes`);
  await press(page, "Send a record");
  await sees(page, "Value subject");
  await fill(page, { Topic: "plain" });
  await page.getByLabel("Value subject").waitFor({ state: "hidden" });
  await press(page, "Cancel");

  // Send waits for a slow lookup.
  await page.goto(`${broker}/#/topics/plain`);
  await page.route("**/ui/api/subjects?*", (call) => setTimeout(() => call.continue().catch(() => {}), 1500));
  await press(page, "Send a record");
  await fill(page, { Value: '{"text": "tea"}', Topic: "notes" });
  await press(page, "Send");
  await sees(page, "Sent to");
  assert.equal((await recordAt("notes", 0)).value.form, "schema");
}

/** @type {Walk} */
export async function theSkeletonCanBeUndone(open) {
  await createTopic("drafts", []);
  await register("drafts-value");
  const page = await open(`${broker}/#/topics/drafts`);
  await press(page, "Send a record");
  await fill(page, { Value: "typed with care" });
  const value = page.getByRole("dialog").getByLabel("Value", { exact: true });
  await press(page, "Fill in a skeleton");
  await until("the skeleton is filled in", async () => (await value.inputValue()).includes('"text"'));
  await inspectDialog(page);
  await press(page, "Restore my text");
  assert.equal(await value.inputValue(), "typed with care");
}

/** @type {Walk} */
export async function anExistingVersionIsNotRegistered(open) {
  await register("known-value");
  const page = await open(`${broker}/#/schemas/known-value`);
  await press(page, "New version");
  await confirm(page, "Register");
  await sees(page, "Nothing was changed: this schema is already version 1");
}

/** @type {Walk} */
export async function fewerReplicasAreReported(open) {
  const page = await open(`${broker}/`);
  await press(page, "New topic");
  await fill(page, { Name: "thin", Replicas: "3" });
  assert.match(await confirm(page, "Create topic"), /The topic has 1 replica instead of 3/);
  await sees(page, "There are no records yet");
}

/** @type {Walk} */
export async function theSaveBarHidesNothingOfALink(open) {
  const { page, command } = await openLink(open, "edited");
  await page.setViewportSize({ width: 1280, height: 800 });
  await command("Edit");
  const last = await page.locator("dialog .check").last().boundingBox();
  const bar = await page.locator("dialog form > .actions").boundingBox();
  await inspect(page, "edit-link", false);
  assert.ok(last && bar && last.y + last.height <= bar.y + 1, JSON.stringify({ last, bar }));
}

/** @type {Walk} */
export async function aNegativeOffsetIsNoShiftAndDoesNotBlockTheReset(open) {
  await createTopic("rewound", [{ value: "a" }, { value: "b" }]);
  await post(`${broker}/v1/groups/rewinder/offsets`, { topic: "rewound", offset: "end" });
  const page = await open(`${broker}/#/groups/rewinder`);
  await press(page, "Reset offsets");
  await page.getByLabel("Reset to").selectOption("offset");
  await fill(page, { Offset: "-1" });
  await sees(page, "An offset can't be negative.", "dialog");
  await page.getByLabel("Reset to").selectOption("start");
  await sees(page, "replays 2", "dialog");
  await confirm(page, "Reset offsets");
  await sees(page, "The group has no members, and is 2 records behind");
  await inspect(page, "no-members");
}

/** @type {Walk} */
export async function aRejectedSchemaHasAShortReason(open) {
  const page = await open(`${broker}/#/schemas`);
  await press(page, "New schema");
  await fill(page, { Subject: " ", Schema: note });
  await press(page, "Register");
  await sees(page, "Enter a subject", "dialog");

  for (const doc of ["marker", "marker ".repeat(500)]) {
    const subject = `noted-${doc.length}`;
    await post(`${broker}/registry/subjects/${subject}/versions`, {
      schema: JSON.stringify({ ...JSON.parse(note), doc }),
    });
    await fill(page, { Subject: subject, Schema: '"int"' });
    await press(page, "Register");
    await sees(page, `incompatible with an earlier schema for subject "${subject}"`, "dialog");
    const reason = await page.getByRole("dialog").getByRole("alert").innerText();
    assert.match(reason, /TYPE_MISMATCH.*oldSchemaVersion: 1/);
    assert.doesNotMatch(reason, /marker/);
  }
  await inspect(page, "incompatible-schema", false);
}

/** @type {Walk} */
export async function theConfigsOfInternalTopicsAreNotChanged(open) {
  await register("stored");
  await createTopic("configured", []);
  for (const topic of ["_schemas", "configured"]) {
    const page = await open(`${broker}/#/topics/${topic}?tab=settings`);
    await sees(page, "cleanup.policy", "table");
    const buttons = await page.getByRole("button", { name: "Change cleanup.policy" }).count();
    assert.equal(buttons, topic === "configured" ? 1 : 0, topic);
  }
}

/** @type {Walk} */
export async function anEmptyListIsNotAnEmptyCluster(open) {
  const page = await open(`${env("READ_ONLY")}/#/topics`, { httpCredentials: { username: "bob", password: "secret" } });
  await sees(page, "There are no topics that bob may see.");
}

/** @type {Walk} */
export async function anUnknownNumberOfRecordsIsDeleted(open) {
  await createTopic("offline", [{ value: "a" }]);
  const page = await open(`${broker}/#/topics`);
  await page.route("**/ui/api/topic?*", async (route) =>
    route.fulfill({ json: { ...(await (await route.fetch()).json()), records: -1 } }),
  );
  await page.goto(`${broker}/#/topics/offline?tab=settings`);
  for (const name of ["Delete records", "Delete topic"]) {
    await press(page, name);
    await sees(page, "all of its records", "dialog");
    await press(page, "Cancel");
  }
  await page.unrouteAll({ behavior: "ignoreErrors" });
}
