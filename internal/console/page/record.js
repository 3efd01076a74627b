// The detail panel of a record.

import { address, get, post, withQuery } from "./api.js";
import { hexBlock, jsonBlock, marked, textBlock } from "./code.js";
import { brief, numberForms } from "./datum.js";
import { decodeAs } from "./decode_as.js";
import { badge, button, facts, h, muted, notice, patch } from "./dom.js";
import { fieldMenu, filterBy, topicFormats, setLayout } from "./fields.js";
import { bytes, moment, number } from "./format.js";
import { copy, toast } from "./forms.js";
import { about, href } from "./page.js";
import { sendRecord } from "./send.js";

/** @typedef {import("./datum.js").Datum} Datum */
/** @typedef {import("./page.js").Page} Page */
/**
 * @typedef {import("./records.js").Row & {headers: {name: Datum, value: Datum}[], appendTime: boolean, compression:
 *   string, leaderEpoch: number, producer?: string, digest: string}} Opened
 */

/** @type {Record<string, string>} */
const transactions = {
  committed: "Committed",
  aborted: "Aborted: never visible to read_committed consumers",
  pending: "Not visible to read_committed consumers yet: a transaction is open at or before this offset",
};

const pendingPollMillis = 1000;

/**
 * Updates the pending records whose transaction has ended.
 * @param {string} topic @param {import("./records.js").Row[]} rows @param {AbortSignal} signal
 */
export async function updateOutcomes(topic, rows, signal) {
  const pending = rows.filter((r) => r.transaction === "pending");
  if (pending.length === 0) return;
  /** @type {Record<number, number[]>} */
  const offsets = {};
  for (const r of pending) (offsets[r.partition] ??= []).push(r.offset);
  const outcomes = await post("records/outcomes", { topic }, offsets, signal);
  for (const r of pending) r.transaction = outcomes[`${r.partition}:${r.offset}`] ?? r.transaction;
}

/** The state of an open record's transaction, which is followed until it ends. @param {Page} page @param {Opened} r */
function transactionState(page, r) {
  const state = h("span", {}, transactions[r.transaction ?? ""]);
  async function follow() {
    if (!state.isConnected) return;
    await updateOutcomes(page.name ?? "", [r], page.signal).catch(() => {}); // the list reports failures
    patch(state, transactions[r.transaction ?? ""]);
    if (r.transaction === "pending") setTimeout(follow, pendingPollMillis);
  }
  if (r.transaction === "pending") setTimeout(follow, pendingPollMillis);
  return r.transaction && state;
}

/** The URL parameters that change how a record is shown. */
export const panelParams = ["q", "key", "header", "keyAs", "valueAs"];

/** @param {Page} page @param {string} id PARTITION:OFFSET */
export async function recordPanel(page, id) {
  const topic = page.name ?? "";
  const [partition, offset] = id.split(":");
  const query = { topic, partition, offset };
  const formats = topicFormats(topic, page);
  /** @type {Opened} */
  const r = await get("record", { ...query, ...page.pick(...panelParams) });
  /** @param {Datum} d */
  const short = (d) =>
    d.form === "null" ? muted("null") : [d.form === "hex" && "0x", marked(d.text, d.marks), d.cut && "…"];
  const link = address(location.pathname + href("topics", topic, { record: id, ...formats }));
  return [
    h(
      "div",
      "actions",
      about.writes && button("Resend", () => sendRecord(topic, formats, r), "small"),
      button("Copy link", () => copy(link), "small"),
      h(
        "a",
        { class: "button small", download: true, href: withQuery("ui/api/records/download", query) },
        "Download as JSON",
      ),
    ),
    part(page, "Key", r.key, withQuery("ui/api/record/bytes", { ...query, part: "key" })),
    part(page, "Value", r.value, withQuery("ui/api/record/bytes", query)),
    r.headerCount > 0 &&
      h(
        "div",
        {},
        h(
          "h3",
          {},
          "Headers ",
          r.headerCount > r.headers.length && muted(`the first ${r.headers.length} of ${number(r.headerCount)}`),
        ),
        h(
          "dl",
          "facts mono",
          r.headers.map(({ name, value }) => h("div", {}, h("dt", {}, short(name)), h("dd", {}, short(value)))),
        ),
      ),
    h(
      "div",
      {},
      h("h3", {}, "Details"),
      facts([
        [r.appendTime ? "Appended" : "Created", [moment(r.millis), " ", muted(`(${r.millis})`)]],
        ["Transaction", transactionState(page, r)],
        ["Producer", r.producer],
        ["Compression", r.compression],
        ["Leader epoch", r.leaderEpoch],
      ]),
    ),
  ];
}

/** Offers the number formats of this size for the topic. @param {Page} page @param {string} name @param {Datum} d */
function numberChoice(page, name, d) {
  const forms = Object.entries(numberForms).filter(([, { size }]) => size === d.bytes);
  return (
    forms.length > 0 &&
    h(
      "div",
      "actions",
      h("small", {}, `Show this topic's ${d.bytes}-byte ${name}s as Java's`),
      forms.map(([form, { label }]) =>
        button(label, () => setLayout(page, `${name}As`, [form]), "small", `Show ${name}s as ${label}`),
      ),
    )
  );
}

/** Plain data can start like a schema ID, but a header is no coincidence. @param {Datum} d */
function mayHaveOtherSchema({ schema, problem }) {
  if (!schema?.type || schema.chosen) return true;
  return Boolean(problem) && schema.placement !== "header";
}

/** Enter and Space click a field of a JSON block. @param {KeyboardEvent} event */
function pressField(event) {
  const target = /** @type {HTMLElement} */ (event.target);
  if (target.role !== "button" || !["Enter", " "].includes(event.key)) return;
  event.preventDefault();
  target.click();
}

/**
 * A key or value, in its available formats.
 * @param {Page} page
 * @param {"Key" | "Value"} label
 * @param {Datum} d
 * @param {string} file The URL of its raw bytes.
 */
function part(page, label, d, file) {
  if (d.bytes === 0) return h("div", {}, h("h3", {}, `${label} `, muted(d.form === "null" ? "null" : "empty")));
  const box = h("div");
  box.onkeydown = pressField;
  const name = label.toLowerCase();
  const forms = { schema: ["JSON", "Hex"], json: ["JSON", "Text", "Hex"], text: ["Text", "Hex"], hex: ["Hex"] }[
    /** @type {string} */ (d.form)
  ] ?? [numberForms[d.form].label, "Hex"];
  const hex = d.hex ?? "";
  /** @param {string} form */
  const copyAs = async (form) => {
    if (!(form === "Hex" ? hex.length / 2 < d.bytes : d.cut)) return copy(form === "Hex" ? hex : d.text);
    toast("This is too large to copy. Use Save instead.");
  };
  /** @param {string} form */
  const content = (form) => {
    if (form === "Hex") return [hexBlock(label, hex, d.hexMarks), numberChoice(page, name, d)];
    if (d.form in numberForms) {
      const literal = Number.isFinite(Number(d.text)) ? d.text : `"${d.text}"`;
      const filter = button("Filter by this value", () => filterBy(page, name, literal), "small");
      return [textBlock(label, d.text, d.marks), h("div", "actions", filter)];
    }
    if (form !== "JSON") return textBlock(label, d.text, d.marks);
    return [
      h("small", {}, "Click a field to add it as a column, or to filter by its value."),
      jsonBlock(label, d.text, d.marks, (field, element) => fieldMenu(page, name, field, element)),
    ];
  };
  /** @param {string} form @returns {void} */
  const paint = (form) =>
    patch(
      box,
      h(
        "div",
        "bar",
        h("h3", {}, `${label} `, muted(bytes(d.bytes))),
        h(
          "div",
          "actions",
          forms.length > 1 &&
            h(
              "div",
              { class: "switch", role: "group", "aria-label": `${label} as` },
              forms.map((f) =>
                h("button", { type: "button", "aria-pressed": String(f === form), onclick: () => paint(f) }, f),
              ),
            ),
          button("Copy", () => copyAs(form), "small plain", `Copy ${name}`),
          h("a", { class: "button small plain", download: true, href: file, "aria-label": `Save ${name}` }, "Save"),
        ),
      ),
      d.problem && notice(d.problem),
      d.unknownField &&
        notice(
          `The ${name} has fields that the chosen message lacks, such as ${d.unknownField}. They aren't shown. ` +
            "Check the message and the version.",
          "warn",
        ),
      d.schema &&
        h(
          "p",
          "schema",
          badge(d.schema.type, "info"),
          h(
            "a",
            { href: href("schemas", undefined, { id: d.schema.id }) },
            `${d.schema.name ? `${d.schema.name}, s` : "S"}chema ${d.schema.id}`,
          ),
        ),
      content(form),
      about.schemas &&
        mayHaveOtherSchema(d) &&
        h(
          "div",
          "actions",
          button("Decode as", () => decodeAs(page, name), "small", `Decode as, for ${name}s`),
        ),
      d.note && h("small", {}, d.note),
      (form === "Hex" ? hex.length / 2 < d.bytes : d.cut) &&
        h("small", {}, `Only the beginning is shown. Save downloads all ${bytes(d.bytes)}.`),
      d.excerpt && [h("small", {}, "The first match comes later:"), h("pre", "line", brief(d.excerpt))],
    );
  paint(d.hexMarks && !d.marks && !d.excerpt ? "Hex" : forms[0]); // the search may match only the bytes
  return box;
}
