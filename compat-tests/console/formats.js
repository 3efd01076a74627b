// What the console sends is in the format of its topic. formats.py reads those records with real deserializers.

import assert from "node:assert/strict";
import { confirm, createTopic, env, fill, follow, inspect, post, press, search, sees, shows } from "./browser.js";

/** @typedef {import("./browser.js").Walk} Walk */
/** @typedef {import("./browser.js").Page} Page */

const broker = env("EVENTS");
const orderProto = 'syntax = "proto3"; message Order { int32 id = 1; string item = 2; } message Id { int32 id = 1; }';
const memoAvro = JSON.stringify({ type: "record", name: "Memo", fields: [{ name: "text", type: "string" }] });

/** @param {string} hex */
const binary = (hex) => ({ base64: Buffer.from(hex, "hex").toString("base64") });

/** @param {string} subject @param {string} schemaType @param {string} schema */
async function register(subject, schemaType, schema) {
  await post(`${broker}/registry/subjects/${subject}/versions`, { schemaType, schema });
  return (await fetch(`${broker}/registry/subjects/${subject}/versions/1`)).json();
}

/** @param {string} topic @param {number} offset */
const recordAt = async (topic, offset) =>
  (await fetch(`${broker}/ui/api/record?topic=${topic}&partition=0&offset=${offset}`)).json();

/** @param {Page} page @param {string} label */
const control = (page, label) => page.getByRole("dialog").getByLabel(label, { exact: true });

/** @type {Walk} */
export async function typingIntoNullTakesTheFormatOfSend(open) {
  await register("tombstones-value", "PROTOBUF", orderProto);
  await createTopic("tombstones", [{ value: null }]);
  const page = await open(`${broker}/#/topics/tombstones?record=0:0&keyAs=long`);
  await press(page, "Resend");
  await confirm(page, "Send");
  const unedited = await recordAt("tombstones", 1);
  assert.deepEqual([unedited.key.form, unedited.value.form], ["null", "null"]);

  await press(page, "Resend");
  await fill(page, { Key: "42", Value: '{"id": 7, "item": "tea"}' });
  await inspect(page, "typed-into-null");
  await confirm(page, "Send");
  const { key, value } = await recordAt("tombstones", 2);
  assert.deepEqual([key.hex, value.schema?.name], ["000000000000002a", "Order"]);

  await createTopic("plain-tombstones", [{ value: null }]);
  await page.goto(`${broker}/#/topics/plain-tombstones?record=0:0`);
  await sees(page, "1 record", ".foot");
  await press(page, "Resend");
  await fill(page, { Key: "42", Value: "tea" });
  await confirm(page, "Send");
  const plain = await recordAt("plain-tombstones", 1);
  assert.deepEqual([plain.key.hex, plain.value.text], ["3432", "tea"]);
}

/** @type {Walk} */
export async function linksWithinATopicKeepItsFormats(open) {
  await register("linked-value", "PROTOBUF", orderProto);
  await createTopic("linked", []);
  const page = await open(`${broker}/#/topics/linked?keyAs=long&valueAs=schema:1:Order:linked-value`);
  /** @param {string} name */
  const openTab = async (name) => {
    await follow(page, name);
    await shows(page, ".tabs [aria-current]", [name]);
  };
  const steps = [
    () => openTab("Settings"),
    () => openTab("Partitions").then(() => follow(page, "0")),
    () => follow(page, "partition 0, offset 1"),
  ];
  for (const [offset, step] of steps.entries()) {
    await step();
    await press(page, "Send a record");
    await fill(page, { Key: "42", Value: '{"id": 7}' });
    await confirm(page, "Send");
    const { key, value } = await recordAt("linked", offset);
    assert.deepEqual([key.hex, value.hex], ["000000000000002a", "0807"]);
  }

  await press(page, "Remove the format keys as Long");
  await openTab("Consumers");
  assert.doesNotMatch(page.url(), /keyAs/);
  assert.match(page.url(), /valueAs/);
}

/** @type {Walk} */
export async function decodeAsIsOfferedForWhatOnlyLooksLikeAnId(open) {
  const { id } = await register("lookalike", "AVRO", memoAvro);
  const fields = ["a", "b", "c", "d", "e"].map((name) => ({ name, type: "int" }));
  await register("counters", "AVRO", JSON.stringify({ type: "record", name: "Counters", fields }));
  const prefix = id.toString(16).padStart(10, "0");
  await createTopic("counted", [{ value: binary(prefix) }, { value: binary(`${prefix}0261`) }]);
  const page = await open(`${broker}/#/topics/counted?record=0:1`);
  await sees(page, "Memo", ".panel");
  assert.equal(await page.getByRole("button", { name: "Decode as" }).count(), 0);
  await follow(page, "P0 0");
  await sees(page, "decoded", ".panel .notice");
  assert.equal(await page.getByRole("button", { name: "Decode as" }).count(), 1);
  await press(page, "Decode as, for values");
  await fill(page, { Subject: "counters" });
  await confirm(page, "Decode");
  await sees(page, "Counters", ".panel");
}

/** @type {Walk} */
export async function aMessageThatLacksFieldsSaysSo(open) {
  await register("shop.proto", "PROTOBUF", orderProto);
  await createTopic("narrow", [{ value: binary("08071203746561") }]);
  const page = await open(`${broker}/#/topics/narrow?record=0:0&valueAs=schema:1:Id:shop.proto`);
  await sees(page, '{"id":7}', "tbody");
  await shows(page, "tbody .badge", ["unknown fields"]);
  await sees(page, "such as field 2 of Id", ".panel");
  await inspect(page, "unknown-fields");
  await page.goto(`${broker}/#/topics/narrow?record=0:0&valueAs=schema:1:Order:shop.proto`);
  await sees(page, '"item":"tea"', "tbody");
  await shows(page, "tbody .badge, .panel .notice", []);
}

/** @type {Walk} */
export async function resendAsPlainJsonDropsTheHeaderOfTheId(open) {
  const { guid } = await register("headed-value", "AVRO", memoAvro);
  const headers = { __value_schema_id: binary(`01${guid.replaceAll("-", "")}`), trace: "t" };
  await createTopic("headed", [{ value: binary("0261"), headers }]);
  const page = await open(`${broker}/#/topics/headed?record=0:0`);
  for (const [i, form] of ["JSON", "JSON with schema"].entries()) {
    await press(page, "Resend");
    await control(page, "Value as").selectOption({ label: form });
    await fill(page, { Value: '{"text": "corrected"}' });
    await confirm(page, "Send");
    assert.equal((await recordAt("headed", i + 1)).headerCount, i + 1);
  }
}

/** @type {Walk} */
export async function anotherFormatConvertsOrClears(open) {
  await createTopic("converted", [{ key: binary("10"), value: "a\r\nb" }]);
  const page = await open(`${broker}/#/topics/converted?record=0:0`);
  /** @param {string[][]} steps Each has a format, and the text that the key must then have. */
  async function change(...steps) {
    for (const [label, want] of steps) {
      await control(page, "Key as").selectOption({ label });
      assert.equal(await control(page, "Key").inputValue(), want, `the key as ${label}`);
    }
  }
  await press(page, "Resend");
  await change(["Long", "16"], ["Text", ""], ["Double", ""], ["Base64", "EA=="], ["Hex", "10"], ["Integer", "16"]);
  await control(page, "Value as").selectOption("Hex");
  await confirm(page, "Send");
  const { key, value } = await recordAt("converted", 1);
  assert.deepEqual([key.hex, value.text], ["00000010", "a\r\nb"]);

  // What was typed before any format was chosen is meant in the first one that isn't text. The arrow keys pass JSON.
  await press(page, "Send a record");
  await fill(page, { Key: "fffffffe" });
  await change(["JSON", "fffffffe"], ["JSON with schema", "fffffffe"]);
  await change(["Hex", "fffffffe"], ["Integer", "-2"], ["Null", ""], ["Long", "4294967294"]);
  await fill(page, { Key: "-9223372036854775807" });
  await change(["Hex", "8000000000000001"], ["Text", "-9223372036854775807"]);
  await fill(page, { Key: "Müller" });
  await change(["Hex", "4dc3bc6c6c6572"], ["Long", ""], ["JSON", "Müller"]);
  await control(page, "Key as").selectOption("Double");
  await fill(page, { Key: "0.5" });
  await change(["Hex", "3fe0000000000000"]);
}

/** @type {Walk} */
export async function aRowSaysIfOnlyItsRawBytesMatch(open) {
  await register("raw-value", "AVRO", memoAvro);
  // Avro writes the length 33 as the letter B.
  const texts = ["x".repeat(33), "bx", "other"];
  await createTopic("raw", texts.map((text) => ({ value: { text }, valueSchema: "raw-value" })));
  const page = await open(`${broker}/#/topics/raw`);
  await search(page, "bx");
  await sees(page, "2 records", ".foot");
  await shows(page, "tbody :is(.match, .badge)", ["bx", "only raw bytes match"]);
  await inspect(page, "raw-match");
}

/** Returns the texts of the cells that are clipped. @param {Page} page */
const clippedCells = (page) =>
  page
    .locator("td.chosen, td.chosen .before")
    .evaluateAll((all) => all.filter((e) => e.scrollWidth > e.clientWidth).map((e) => e.textContent));

/** @type {Walk} */
export async function columnsFitTheirContentAndLeaveTheMatchInView(open) {
  const value = {
    type: "com.example.order.updated",
    source: "https://shop.example.com/services/checkout/eu-central",
    id: "6f1c2a9e-4b7d-4e0a-9c55-000000004807",
    order: "A-5807",
    customer: "Tomás Ortega",
    status: "PAID",
    note: "the first attempt failed",
  };
  await createTopic("events", [{ key: "A-5807", value }]);
  for (const names of ["type", "type order customer status", "type source id customer"]) {
    const columns = names.split(" ").map((name) => `column=value.${name}`);
    const page = await open(`${broker}/#/topics/events?q=failed&${columns.join("&")}`);
    await shows(page, ".match", ["failed"]);
    await inspect(page, `columns-${names.replaceAll(" ", "-")}`);
    assert.deepEqual(await clippedCells(page), []);
    const isInView = await page.locator(".match").evaluate((mark) => {
      const { right, top, height } = mark.getBoundingClientRect();
      return document.elementFromPoint(right - 2, top + height / 2) === mark;
    });
    assert.ok(isInView, `the match is hidden beside ${names}`);
    await search(page, "updated");
    await shows(page, ".match", ["updated", "updated"]);
    assert.deepEqual(await clippedCells(page), []);
  }
}
