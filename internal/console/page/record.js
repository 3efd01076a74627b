// The detail panel of a record.

import { address, get, withQuery } from "./api.js";
import { hexBlock, jsonBlock, textBlock } from "./code.js";
import { badge, button, facts, h, muted, notice, patch } from "./dom.js";
import { bytes, moment, number } from "./format.js";
import { copy, toast } from "./forms.js";
import { about, href } from "./page.js";
import { sendRecord } from "./send.js";

/** @typedef {import("./records.js").Datum} Datum */
/**
 * @typedef {import("./records.js").Row & {headers: {name: Datum, value: Datum}[], appendTime: boolean, compression:
 *   string, leaderEpoch: number, producer?: string}} Opened
 */

/** @type {Record<string, string>} */
const transactions = {
  committed: "Committed",
  aborted: "Aborted: never visible to read_committed consumers",
  pending: "Not visible to read_committed consumers yet: a transaction is open at or before this offset",
};

/** @param {string} topic @param {string} id PARTITION:OFFSET */
export async function recordPanel(topic, id) {
  const [partition, offset] = id.split(":");
  const query = { topic, partition, offset };
  /** @type {Opened} */
  const r = await get("record", query);
  /** @param {Datum} d */
  const short = (d) =>
    d.form === "null" ? muted("null") : `${d.form === "hex" ? "0x" : ""}${d.text}${d.cut ? "…" : ""}`;
  return [
    h(
      "div",
      "actions",
      about.writes && button("Resend", () => sendRecord(topic, r), "small"),
      button("Copy link", () => copy(address(location.pathname + href("topics", topic, { record: id }))), "small"),
      h(
        "a",
        { class: "button small", download: true, href: withQuery("ui/api/records/download", query) },
        "Download as JSON",
      ),
    ),
    part("Key", r.key, withQuery("ui/api/record/bytes", { ...query, part: "key" })),
    part("Value", r.value, withQuery("ui/api/record/bytes", query)),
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
        ["Transaction", transactions[r.transaction ?? ""]],
        ["Producer", r.producer],
        ["Compression", r.compression],
        ["Leader epoch", r.leaderEpoch],
      ]),
    ),
  ];
}

/**
 * A key or value, in its available formats.
 * @param {string} label
 * @param {Datum} d
 * @param {string} file The URL of its raw bytes.
 */
function part(label, d, file) {
  const box = h("div");
  if (d.bytes === 0) return h("div", {}, h("h3", {}, `${label} `, muted(d.form === "null" ? "null" : "empty")));
  const forms = {
    schema: ["JSON", "Hex"],
    json: ["JSON", "Text", "Hex"],
    text: ["Text", "Hex"],
    hex: ["Hex"],
    null: [],
  }[d.form];
  const hex = d.hex ?? "";
  /** @param {string} form */
  const copyAs = async (form) => {
    if (!(form === "Hex" ? hex.length / 2 < d.bytes : d.cut)) return copy(form === "Hex" ? hex : d.text);
    toast("This is too large to copy. Use Save instead.");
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
          button("Copy", () => copyAs(form), "small plain", `Copy ${label.toLowerCase()}`),
          h(
            "a",
            { class: "button small plain", download: true, href: file, "aria-label": `Save ${label.toLowerCase()}` },
            "Save",
          ),
        ),
      ),
      d.problem && notice(d.problem),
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
      form === "Hex" ? hexBlock(label, hex) : form === "JSON" ? jsonBlock(label, d.text) : textBlock(label, d.text),
      d.note && h("small", {}, d.note),
      (form === "Hex" ? hex.length / 2 < d.bytes : d.cut) &&
        h("small", {}, `Only the beginning is shown. Save downloads all ${bytes(d.bytes)}.`),
    );
  paint(forms[0]);
  return box;
}
