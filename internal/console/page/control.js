// Calls of the control API, with the equivalent curl command and Go code.

import { address, call } from "./api.js";
import { textBlock } from "./code.js";
import { button, h, patch } from "./dom.js";
import { copy, dialog } from "./forms.js";
import { about } from "./page.js";

/** @typedef {import("./dom.js").Child} Child */
/** @typedef {{method: string, path: string, body?: object, go: string}} Step A control API call, relative to /v1. */

/** @param {string} word */
const quoted = (word) => (/^[\w./:@-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

/** A string in JSON and in Go, with terminal control characters escaped. @param {unknown} value */
export const literal = (value) =>
  JSON.stringify(value).replace(
    /[\u007f-\u009f\u2028-\u202e\u2066-\u2069\ufeff]/g,
    (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );

/** @param {Step} step */
const curl = ({ method, path, body }) =>
  [
    "curl",
    about.user && `--user ${quoted(about.user)}`,
    body ? `--json ${quoted(literal(body))}` : `-X ${method}`,
    quoted(address(`v1/${path}`)),
  ]
    .filter(Boolean)
    .join(" ");

/** @type {Record<string, string>} */
const goUnits = { ms: "time.Millisecond", s: "time.Second", m: "time.Minute", h: "time.Hour", d: "24*time.Hour" };

/** The syntax of duration fields: 500ms, 45s, 1h30m, 7d. */
export const durationField = {
  pattern: "(\\d+(ms|s|m|h|d))+",
  title: "A duration, such as 500ms, 45s, 1h30m or 7d",
  required: true,
};

/** @param {string} text */
export const goDuration = (text) =>
  [...text.matchAll(/(\d+)(ms|s|m|h|d)/g)].map(([, n, unit]) => `${Number(n)}*${goUnits[unit]}`).join(" + ") || "0";

/**
 * @param {{title: string, confirm: string, content: Child, danger?: boolean}} look
 * @param {() => Step} step Called again whenever a field changes.
 * @param {(response: any) => string} describe Returns the message to show after the call.
 */
export function controlDialog({ content, ...look }, step, describe) {
  const same = h("div", "same");
  /** @param {string} label @param {string} text */
  const line = (label, text) =>
    h(
      "div",
      {},
      h(
        "div",
        "bar",
        h("h3", {}, label),
        button("Copy", () => copy(text), "small plain", `Copy: ${label}`),
      ),
      textBlock(label, text),
    );
  dialog({
    ...look,
    wide: true,
    content: [h("div", "stack", content), same],
    changed() {
      const s = step();
      patch(same, line("Equivalent curl command", curl(s)), line("Equivalent Go test code", s.go));
    },
    run() {
      const { method, path, body } = step();
      return call(method, `v1/${path}`, body).then(describe);
    },
  });
}
