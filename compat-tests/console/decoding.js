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
  assert.equal(await page.getByLabel("Value as").last().inputValue(), "hex");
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
