// Finding records whose envelopes all look alike: matches, columns, filters, number formats, and skeletons to send.

import assert from "node:assert/strict";
import {
  choose,
  confirm,
  createTopic,
  download,
  env,
  follow,
  inspect,
  markup,
  picture,
  post,
  press,
  search,
  sees,
  shows,
  until,
} from "./browser.js";

/** @typedef {import("./browser.js").Walk} Walk */
/** @typedef {import("./browser.js").Page} Page */

const broker = env("EVENTS");

/** Checks that no cell or block clips or hides the start of its match. @param {Page} page @param {string} selector */
async function matchesAreInView(page, selector) {
  const hidden = await page.locator(selector).evaluateAll(
    (marks) =>
      marks.filter((mark) => {
        const { left, top, height } = mark.getBoundingClientRect();
        return document.elementFromPoint(left + 15, top + height / 2) !== mark;
      }).length,
  );
  assert.equal(hidden, 0, `hidden matches in ${selector}`);
}

const customers = [
  "Ada Okafor",
  "Mei Tanaka",
  "Lars Nilsen",
  "Priya Raman",
  "Tomás Ortega",
  "Jürgen Müller",
  "Noor Ali",
];

/** Every 300th order has failed. Others only mention that word. @param {number} i */
const cloudEvent = (i) => ({
  key: `A-${1000 + i}`,
  value: {
    specversion: "1.0",
    type: "com.example.order.updated",
    source: "https://shop.example.com/services/checkout/eu-central",
    id: `6f1c2a9e-4b7d-4e0a-9c55-${String(i).padStart(12, "0")}`,
    time: new Date(1.8e12 + i * 1000).toISOString(),
    datacontenttype: "application/json",
    data: {
      order: `A-${1000 + i}`,
      customer: { name: customers[i % 7], country: i % 600 === 7 ? "DE" : "NO" },
      status: i % 300 === 7 ? "FAILED" : "PAID",
      note: i % 1000 === 500 ? "the first attempt failed" : null,
    },
  },
});

/** @type {Walk} */
export async function failedOrdersAmongCloudEvents(open) {
  const events = Array.from({ length: 5000 }, (_, i) => cloudEvent(i));
  const failed = events.map((e) => e.value.data).filter((order) => order.status === "FAILED");
  await createTopic("orders", events);
  const page = await open(`${broker}/#/topics/orders`);
  await search(page, "FAILED");
  await sees(page, `${failed.length + 5} records`, ".foot");
  assert.equal(await page.locator("tbody .match").count(), failed.length + 5);
  await inspect(page, "matches");

  await follow(page, "P0 4807");
  await shows(page, ".panel .match", ["FAILED"]);
  await matchesAreInView(page, ".panel .match, tbody tr:nth-child(-n+5) .match");
  await choose(page, '"FAILED"', "Filter by this value");
  await choose(page, '"name"', "Add as a column");
  const names = failed.map((order) => order.customer.name).reverse();
  await shows(page, "tbody td:nth-child(4)", names);
  const firstName = page.locator("tbody td:nth-child(4) span").first();
  await firstName.hover(); // a narrow column clips its text
  assert.equal(await firstName.getAttribute("title"), names[0]);
  await shows(page, "th", ["Offset", "Time", "Key", "customer.name", "Value", "Size"]);
  await page.setViewportSize({ width: 1280, height: 860 });
  await page.evaluate(() => scrollTo(0, 0));
  await press(page, '"type"');
  await inspect(page, "field-menu");
  await picture(page, "records");

  // Escape closes only the menu, and the keyboard goes on from that field.
  await page.keyboard.press("Escape");
  await page.locator(".menu").waitFor({ state: "detached" });
  for (let field = 0; field < 9; field++) await page.keyboard.press("Tab");
  assert.equal(await page.evaluate(() => document.activeElement?.textContent), '"country"');
  for (const key of ["Enter", "ArrowDown", "Enter"]) await page.keyboard.press(key);
  const german = failed.filter((order) => order.customer.country === "DE");
  await sees(page, `${german.length} records`, ".foot");
  assert.deepEqual(
    (await download(page)).map((r) => r.value.data),
    german,
  );

  // A search changes the open record's marks, and leaves the focus in the field.
  await search(page, "checkout");
  await shows(page, ".panel .match", ["checkout"]);
  assert.equal(await page.evaluate(() => document.activeElement?.ariaLabel), "Search values");
  await press(page, "Close");
  await search(page, "");
  await shows(page, "tbody .match", []);
  await inspect(page, "columns");

  const chips = ['data.status = "FAILED"', 'data.customer.country = "DE"', "data.customer.name"];
  const colleague = await open(page.url(), { viewport: { width: 360, height: 740 }, colorScheme: "dark" });
  await shows(colleague, ".chip", chips);
  await sees(colleague, `${german.length} records`, ".foot");
  await inspect(colleague, "columns-phone");
  await colleague.goto(`${broker}/#/topics/orders`);
  await shows(colleague, ".chip", []);

  // This browser remembers the columns of this topic, but not the filters.
  await page.goto("about:blank");
  await page.goto(`${broker}/#/topics/orders`);
  await shows(page, ".chip", chips.slice(2));
  assert.equal(new URL(page.url()).hash, "#/topics/orders?column=value.data.customer.name");
  await press(page, "Remove the column data.customer.name");
  await page.reload();
  await shows(page, "th", ["Offset", "Time", "Key", "Value", "Size"]);
}

/** @type {Walk} */
export async function fieldsAndMatchesStayText(open) {
  const odd = `${markup} a.b=c\\`;
  /** @param {string} id */
  const value = (id) =>
    `{"😀":"\\ud83d\\ude00 M\\u00fcller",${JSON.stringify(odd)}:${JSON.stringify(markup)},"ids":[0,${id}]}`;
  const long = `${"many words ".repeat(20_000)}needle`;
  await createTopic("odd", [
    { key: '{"id":1}', value: value("12345678901234567890"), headers: { trace: "4f2a" } },
    { key: '{"id":2}', value: value("12345678901234567891") },
    { value: long },
    { value: { base64: Buffer.from(`${"\0".repeat(200)}\xca\xfe`, "latin1").toString("base64") } },
  ]);
  const page = await open(`${broker}/#/topics/odd?record=0:0&q=müller&header=trace%3Df2`);
  await shows(page, ".match", ["f2", "Müller", "Müller", "f2"]);
  await page.goto(`${broker}/#/topics/odd?record=0:0`);
  await search(page, "<img src=x");
  await shows(page, ".panel .match", ["<img src=x", "<img src=x"]);
  await choose(page, JSON.stringify(odd), "Add as a column");
  await choose(page, JSON.stringify(markup), "Filter by this value");
  await choose(page, "12345678901234567890", "Add as a column");
  await choose(page, '"id"', "Add as a column");
  await shows(page, "th", ["Offset", "Time", "Key", odd, "ids.1", "key.id", "Value", "Size"]);
  await shows(page, "tbody td:nth-child(5)", ["12345678901234567891", "12345678901234567890"]);
  await choose(page, "12345678901234567890", "Filter by this value");
  await shows(page, "tbody td:is(:nth-child(4), :nth-child(6))", [markup, "1"]);
  await inspect(page, "odd-fields");
  assert.equal(await page.locator("main img, main script").count(), 0);
  assert.notEqual(await page.title(), "run");

  const other = await open(`${broker}/#/topics/odd?record=0:2&q=needle`);
  await shows(other, ".match", ["needle", "needle"]);
  await matchesAreInView(other, ".panel .match");
  await inspect(other, "late-match");
  await other.goto(`${broker}/#/topics/odd?record=0:3&q=0xcafe`);
  await shows(other, ".match", ["cafe", "cafe", "··"]);
  await inspect(other, "hex-match");
  await other.goto(`${broker}/#/topics/odd?filter=status`);
  await sees(other, "must start with key or value");
  await press(other, "Remove the filter status =");
  await sees(other, "4 records", ".foot");
}

/** @type {Walk} */
export async function javaNumbers(open) {
  await createTopic("counts", [
    { key: { base64: "AAAANQ==" }, value: { base64: "f/////////8=" } },
    { key: "total", value: "many" },
  ]);
  const page = await open(`${broker}/#/topics/counts?record=0:0`);
  await sees(page, "2 records", ".foot");
  const exported = await download(page);
  await inspect(page, "numbers-offered");
  await press(page, "Show keys as Integer");
  await press(page, "Show values as Long");
  await shows(page, "tbody .mono", ["total", "many", "53", "9223372036854775807"]);
  await shows(page, ".panel pre", ["53", "9223372036854775807"]);
  assert.deepEqual(await download(page), exported);
  await search(page, "775807");
  await shows(page, ".match", ["775807", "775807"]);
  await inspect(page, "numbers");

  await page.goto("about:blank");
  await page.goto(`${broker}/#/topics/counts`);
  await press(page, "Send a record");
  await page.getByRole("dialog").getByLabel("Key", { exact: true }).fill("2147483648");
  await page.getByLabel("Value as").selectOption("Double");
  await page.getByRole("dialog").getByLabel("Value", { exact: true }).fill("0.1");
  await press(page, "Send");
  await sees(page, "from -2147483648 to 2147483647");
  await page.getByRole("dialog").getByLabel("Key", { exact: true }).fill("-7");
  await confirm(page, "Send");
  await follow(page, "P0 2");
  await sees(page, "4591870180066957722", ".panel"); // the topic's format applies to all data of its length
  await page.getByRole("group", { name: "Value as" }).getByText("Hex").click();
  await press(page, "Show values as Double");
  await shows(page, ".panel pre", ["-7", "0.1"]);
  await press(page, "Remove the format keys as Integer");
  await sees(page, "fffffff9", "tbody");
}

/** @type {Walk} */
export async function skeletonsAreSentAndTheirFieldsBecomeColumns(open) {
  const avro = {
    type: "record",
    name: "Payment",
    fields: [
      { name: "cents", type: "long" },
      { name: "state", type: { type: "enum", name: "State", symbols: ["NEW", "PAID"] } },
      { name: "at", type: { type: "long", logicalType: "timestamp-millis" } },
      { name: "refund", type: ["null", "Payment"] },
    ],
  };
  const schemas = {
    AVRO: JSON.stringify(avro),
    PROTOBUF:
      'syntax = "proto3"; message Payment { State state = 1; repeated string tags = 2; } enum State { NEW = 0; }',
    JSON: JSON.stringify({ type: "object", properties: { state: { enum: ["NEW"] }, cents: { type: "integer" } } }),
  };
  for (const [schemaType, schema] of Object.entries(schemas)) {
    const topic = `payments-${schemaType.toLowerCase()}`;
    await createTopic(topic, []);
    await post(`${broker}/registry/subjects/${topic}-value/versions`, { schemaType, schema });
    const page = await open(`${broker}/#/topics/${topic}`);
    await press(page, "Send a record");
    await page.getByLabel("Value subject").fill("absent");
    await press(page, "Fill in a skeleton");
    await sees(page, '"absent" (version: latest) is not in the registry', "dialog");
    await page.getByLabel("Value subject").fill(`${topic}-value`);
    await press(page, "Fill in a skeleton");
    const value = page.getByRole("dialog").getByLabel("Value", { exact: true });
    await until("the skeleton is filled in", async () => (await value.inputValue()).includes('\n  "state": "NEW"'));
    await inspect(page, `skeleton-${schemaType}`, schemaType === "AVRO");
    await confirm(page, "Send");
    await follow(page, "P0 0");
    await choose(page, '"state"', "Add as a column");
    await shows(page, "tbody td:nth-child(4)", ["NEW"]);
  }
}
