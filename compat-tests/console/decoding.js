// Records without a schema ID are decoded with a schema that the user chooses.

import assert from "node:assert/strict";
import {
  choose,
  confirm,
  createTopic,
  download,
  env,
  fill,
  inspect,
  post,
  press,
  search,
  sees,
  shows,
} from "./browser.js";

/** @typedef {import("./browser.js").Walk} Walk */

const broker = env("EVENTS");

/** @param {string} bytes */
const binary = (bytes) => ({ base64: Buffer.from(bytes, "latin1").toString("base64") });

/** @param {string} subject @param {string} schemaType @param {string} schema */
const register = (subject, schemaType, schema) =>
  post(`${broker}/registry/subjects/${subject}/versions`, { schemaType, schema });

/** @type {Walk} */
export async function avroWithoutAnId(open) {
  const fields = [
    { name: "retries", type: "int" },
    { name: "state", type: "string" },
  ];
  const order = (/** @type {object[]} */ fields) => JSON.stringify({ type: "record", name: "Order", fields });
  await register("shop.Order", "AVRO", order(fields));
  await register("shop.Order", "AVRO", order([...fields, { name: "note", type: "string", default: "" }]));
  await register("own", "AVRO", '"string"');
  const { id } = await (await fetch(`${broker}/registry/subjects/own/versions/1`)).json();
  await createTopic("bare", [
    { value: binary("\x00\x08PAID") }, // starts like a schema ID
    { value: binary("\x9a\x01\x0cFAILED") },
    { value: binary(`\x00\x00\x00\x00${String.fromCharCode(id)}\x06own`) },
    { value: binary("\x02\x7e") },
    { key: "gone" },
  ]);
  const page = await open(`${broker}/#/topics/bare?record=0:1`);
  await sees(page, "5 records", ".foot");
  const exported = await download(page);
  await press(page, "Decode as, for values");
  await press(page, "Decode");
  await sees(page, '"bare-value" (version: latest) is not in the registry', "dialog");
  await fill(page, { Subject: "shop.Order" });
  await page.getByLabel("Version").selectOption("1");
  await confirm(page, "Decode");
  await sees(page, '{"retries":0,"state":"PAID"}', "tbody");
  await sees(page, '"own"', "tbody");
  assert.equal(await page.locator("tbody .badge.bad").count(), 1);
  assert.deepEqual(await download(page), exported);
  await inspect(page, "decoded-as");

  await search(page, '"retries": 77');
  await shows(page, "tbody .open", ["P0 1"]);
  await search(page, "");
  await sees(page, "5 records", ".foot");
  await shows(page, ".match", []);
  await choose(page, '"state"', "Add as a column");
  await choose(page, "77", "Filter by this value");
  await shows(page, "tbody td:nth-child(4)", ["FAILED"]);
  assert.deepEqual(await download(page), [exported[1]]);
  await press(page, "Resend");
  assert.equal(await page.getByLabel("Value as").last().inputValue(), "schema");
  await press(page, "Cancel");

  const colleague = await open(page.url());
  await shows(colleague, "tbody td:nth-child(4)", ["FAILED"]);
  await colleague.goto(`${broker}/#/topics/bare`);
  await sees(colleague, "9a010c", "tbody");
  await page.goto("about:blank");
  await page.goto(`${broker}/#/topics/bare`);
  await sees(page, "PAID", "tbody");
  await press(page, "Remove the format values as shop.Order, version 1");
  await sees(page, "9a010c", "tbody");
}

/** @type {Walk} */
export async function protobufKeysWithoutAnId(open) {
  await register(
    "ids-key",
    "PROTOBUF",
    'syntax = "proto3"; message Other { string a = 1; } message Id { int32 shop = 1; }',
  );
  await createTopic("ids", [{ key: binary("\x08\x2a"), value: "v" }]);
  const page = await open(`${broker}/#/topics/ids?record=0:0`);
  await press(page, "Decode as, for keys");
  await fill(page, { "Protobuf message": "Absent" });
  await press(page, "Decode");
  await sees(page, "top-level messages: Other, Id", "dialog");
  await fill(page, { "Protobuf message": "Id" });
  await confirm(page, "Decode");
  await page.getByRole("searchbox", { name: "Key" }).fill("42");
  await shows(page, ".panel .match", ["42"]);
  await shows(page, "tbody .open", ["P0 0"]);
}

/** @param {string} topic @param {number} offset */
const recordAt = async (topic, offset) =>
  (await fetch(`${broker}/ui/api/record?topic=${topic}&partition=0&offset=${offset}`)).json();

/** @param {import("./browser.js").Page} page @param {string} label */
const control = (page, label) => page.getByRole("dialog").getByLabel(label, { exact: true });

/** @param {string} subject @param {string[]} names */
const registerNote = (subject, ...names) =>
  register(
    subject,
    "AVRO",
    JSON.stringify({
      type: "record",
      name: "Memo",
      fields: names.map((name) => ({ name, type: "string", default: "" })),
    }),
  );

/** @type {Walk} */
export async function resendKeepsTheSchemaAndThePlaceOfItsId(open) {
  await registerNote("memos-value", "text");
  await registerNote("memos-value", "text", "more");
  const { id, guid } = await (await fetch(`${broker}/registry/subjects/memos-value/versions/1`)).json();
  const header = { base64: Buffer.from(`01${guid.replaceAll("-", "")}`, "hex").toString("base64") };
  await createTopic("memos", []);
  await createTopic("memos-dlq", [{ key: "k", value: binary("\x02a"), headers: { __value_schema_id: header } }]);
  const page = await open(`${broker}/#/topics/memos-dlq?record=0:0`);
  await press(page, "Resend");
  await control(page, "Header value in hex").waitFor();
  await fill(page, { Value: '{"text": "b"}', Key: "other" });
  assert.equal(await control(page, "Partition").inputValue(), "");
  await fill(page, { Key: "k" });
  assert.equal(await control(page, "Partition").inputValue(), "0");
  for (const form of ["Null", "JSON with schema"]) await control(page, "Value as").selectOption(form);
  await fill(page, { Topic: "memos" });
  await inspect(page, "resend-own");
  await confirm(page, "Send");
  const { value, headerCount } = await recordAt("memos", 0);
  assert.deepEqual([value.hex, value.schema.id, value.schema.placement, headerCount], ["0262", id, "header", 1]);
}

/** @type {Walk} */
export async function sendAndResendFollowDecodeAs(open) {
  await registerNote("bare.Memo", "text");
  await registerNote("bare.Memo", "text", "more");
  await createTopic("unframed", [{ key: binary("\x02k"), value: binary("\x02a") }]);
  await createTopic("texts", []);
  const format = "schema:1::bare.Memo";
  const page = await open(`${broker}/#/topics/unframed?record=0:0&keyAs=${format}&valueAs=${format}`);
  for (const [i, action] of ["Resend", "Send a record"].entries()) {
    await press(page, action);
    await fill(page, { Key: '{"text": "l"}', Value: '{"text": "b"}' });
    await inspect(page, `decoded-as-${i}`);
    await confirm(page, "Send");
    const { key, value } = await recordAt("unframed", i + 1);
    assert.deepEqual([key.hex, value.hex], ["026c", "0262"]);
  }

  await page.goto(`${broker}/#/topics/unframed?keyAs=long`);
  await press(page, "Send a record");
  assert.equal(await control(page, "Key as").inputValue(), "long");
  await fill(page, { Topic: "texts" });
  assert.equal(await control(page, "Key as").inputValue(), "text");
}

/** @type {Walk} */
export async function manyColumnsScroll(open) {
  const names = ["order", "customer", "country", "status", "total", "currency", "carrier"];
  await createTopic("wide", [{ key: "k", value: Object.fromEntries(names.map((name) => [name, `${name}-1042`])) }]);
  const page = await open(`${broker}/#/topics/wide?${names.map((name) => `column=value.${name}`).join("&")}`);
  await page.setViewportSize({ width: 1280, height: 760 });
  await sees(page, "order-1042", "tbody");
  const clipped = await page
    .locator("td.chosen")
    .evaluateAll((cells) => cells.map((cell) => cell.scrollWidth > cell.clientWidth));
  assert.deepEqual(clipped, Array(names.length).fill(false));
  await inspect(page, "many-columns");
  await page.getByRole("columnheader", { name: "Size" }).hover();
}
