// A key, value or field, as the broker prepares it for display.

import { marked, visible, visibleJSON } from "./code.js";
import { badge, h, muted } from "./dom.js";

/** @typedef {import("./code.js").Marks} Marks */
/**
 * @typedef {{form: "null" | "text" | "json" | "hex" | "schema" | "integer" | "long" | "double", text: string, skipped?:
 *   boolean, cut?: boolean, marks?: Marks, matchesOnlyRaw?: boolean, bytes: number, hex?: string, hexMarks?: Marks,
 *   excerpt?: Datum, schema?: {id: number, type: string, name?: string, chosen?: boolean, placement: string}, problem?:
 *   string, note?: string, unknownField?: string}} Datum
 */

/** The formats of Java's serializers for numbers. @type {Record<string, {label: string, size: number}>} */
export const numberForms = {
  integer: { label: "Integer", size: 4 },
  long: { label: "Long", size: 8 },
  double: { label: "Double", size: 8 },
};

/** Splits a format of the form schema:VERSION:MESSAGE:SUBJECT. @param {string} format */
export function schemaChoice(format) {
  const [, version, message, subject] = /^schema:([^:]*):([^:]*):(.*)$/s.exec(format) ?? [];
  return subject === undefined ? undefined : { version, message, subject };
}

/** @param {string} format */
export function formatLabel(format) {
  const { version, message, subject } = schemaChoice(format) ?? {};
  if (!subject) return numberForms[format]?.label ?? format;
  return `${subject}, ${version === "latest" ? "latest" : `version ${version}`}${message ? `, ${message}` : ""}`;
}

/** A datum in one line. @param {Datum} d */
export function brief(d) {
  if (d.form === "null" || d.bytes === 0) return h("i", "muted", d.form === "null" ? "null" : "empty");
  const show = d.form === "json" ? visibleJSON : visible;
  const first = d.marks?.[0][0] ?? 0;
  const before = (d.skipped ? "…" : "") + d.text.slice(0, first).replaceAll(/[ \t\r\n]+/g, " ");
  return [
    d.problem && badge(d.form === "schema" ? "schema mismatch" : d.schema ? "undecodable" : "invalid JSON", "bad"),
    d.matchesOnlyRaw && badge("only raw bytes match"),
    d.unknownField && badge("unknown fields", "warn"),
    d.form === "hex" && muted("0x"),
    before && h("span", "before", h("bdi", { dir: "ltr" }, show(before))),
    before.endsWith(" ") && " ", // the browser drops it from the end of the clipped text
    marked(d.text.slice(first), d.marks, first, show),
  ].flat();
}

/** @param {{transaction?: string}} record */
export const transactionBadge = ({ transaction }) =>
  transaction && transaction !== "committed" && badge(transaction, "warn");
