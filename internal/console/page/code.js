// Code blocks: highlighted JSON, plain text, and hex. JSON is formatted without parsing, so numbers keep all digits.

import { h } from "./dom.js";

/** @typedef {[start: number, end: number][]} Marks The ranges of a text that match the search. */
/**
 * A field of a JSON document, or an element of an array. Its literal is empty for an object or array.
 * @typedef {{path: string[], literal: string}} Field
 */

const tokens = /"(?:[^"\\]|\\.)*"?|[{[]\s*[}\]]|[{}[\],:]|[^\s"{}[\],:]+/g;
/** Invisible characters, and those that change the text direction. */
const unseen = /([\u0080-\u00a0\u00ad\u061c\u200b\u200e\u200f\u2028-\u202e\u2060-\u2069\ufeff])/;
/** The maximum indentation level, and how much of a text gets colors and clickable fields. */
const maxDepth = 24;
const maxColoured = 40_000;

/** Replaces the \u escapes that JSON does not require by their characters. @param {string} json */
export const unescaped = (json) =>
  json.replace(/\\u(d[89ab][\da-f]{2})\\u(d[c-f][\da-f]{2})|\\u([\da-f]{4})|\\./gi, (written, high, low, single) => {
    if (high) return String.fromCharCode(parseInt(high, 16), parseInt(low, 16));
    const unit = parseInt(single ?? "0", 16);
    const needed = unit < 0x20 || unit === 0x22 || unit === 0x5c || (unit >= 0xd800 && unit <= 0xdfff);
    return needed ? written : String.fromCharCode(unit);
  });

/**
 * Splits JSON into tokens, each with its offset in the text, its path, and the white space to print around it.
 * @param {string} text
 */
function* layOut(text) {
  /** @type {(string | number)[]} For each open object or array, the token of the current name, or the index. */
  const path = [];
  const line = () => `\n${"  ".repeat(Math.min(path.length, maxDepth))}`;
  const all = [...text.matchAll(tokens)];
  for (const [i, { 0: token, index: at }] of all.entries()) {
    const last = path.at(-1);
    let [kind, before, after] = ["", "", ""];
    if (token === "{" || token === "[") {
      path.push(token === "[" ? 0 : '""');
      after = line();
    } else if (token === "}" || token === "]") {
      path.pop();
      before = line();
    } else if (token === ",") {
      if (typeof last === "number") path[path.length - 1] = last + 1;
      after = line();
    } else if (token === ":") {
      after = " ";
    } else if (all[i + 1]?.[0] === ":") {
      path[path.length - 1] = token;
      kind = "name";
    } else if (!"{[".includes(token[0])) {
      kind = token[0] === '"' ? "string" : "literal";
    }
    yield { token, at, kind, before, after, path, value: kind === "name" ? (all[i + 2]?.[0] ?? "") : token };
  }
}

/** @param {string} text */
export const indented = (text) =>
  Array.from(layOut(text), ({ token, before, after }) => before + unescaped(token) + after).join("");

/** Text with markers in place of invisible characters. @param {string} text */
export const visible = (text) =>
  text.length > maxColoured
    ? [text]
    : text
        .split(unseen)
        .map((part, i) =>
          i % 2 ? h("mark", {}, `U+${part.charCodeAt(0).toString(16).toUpperCase().padStart(4, "0")}`) : part,
        );

/**
 * Highlights the marks in a part of a text.
 * @param {string} part @param {Marks} marks @param {number} at The part's offset in the text.
 * @param {(piece: string) => (string | HTMLElement)[]} show
 */
export function marked(part, marks = [], at = 0, show = visible) {
  const pieces = [];
  let done = 0;
  for (const mark of marks) {
    const [start, end] = [Math.max(mark[0] - at, done), Math.min(mark[1] - at, part.length)];
    if (start >= end) continue;
    pieces.push(...show(part.slice(done, start)), h("mark", "match", show(part.slice(start, end))));
    done = end;
  }
  return [...pieces, ...show(part.slice(done))];
}

/** @param {string} json */
export const visibleJSON = (json) => visible(unescaped(json));

/** @param {string} label @param {import("./dom.js").Child} content @param {string} look */
const block = (label, content, look = "") =>
  h("pre", { tabindex: 0, role: "group", "aria-label": label, class: look }, content);

/** @param {string} label @param {string} text @param {Marks} [marks] */
export const textBlock = (label, text, marks) => block(label, marked(text, marks));

/**
 * @param {string} label @param {string} text @param {Marks} [marks]
 * @param {(field: Field, element: HTMLElement) => void} [choose] Called when the user clicks a field's name or value.
 */
export function jsonBlock(label, text, marks, choose) {
  /** @type {(string | HTMLElement)[]} */
  const parts = [];
  /** Joins adjacent strings, which keeps a large document fast. @param {string | HTMLElement} part */
  const add = (part) => {
    if (typeof part === "string" && typeof parts.at(-1) === "string") parts[parts.length - 1] += part;
    else parts.push(part);
  };
  for (const { token, at, kind, before, after, path, value } of layOut(text)) {
    const content = marked(token, marks, at, at < maxColoured ? visibleJSON : (piece) => [unescaped(piece)]);
    add(before);
    if (kind && at < maxColoured) {
      // The keyboard stops once at each field: at its name, or at the value of an array's element.
      const tabindex = kind === "name" || typeof path.at(-1) !== "string" ? 0 : -1;
      const clickable = choose && path.length <= maxDepth && fieldButton([...path], value, tabindex, choose);
      add(h("span", { class: `json-${kind}`, ...clickable }, content));
    } else {
      content.forEach(add);
    }
    add(after);
  }
  return block(label, parts);
}

/**
 * The attributes of a clickable token.
 * @param {(string | number)[]} steps @param {string} value @param {number} tabindex
 * @param {(field: Field, element: HTMLElement) => void} choose
 */
const fieldButton = (steps, value, tabindex, choose) => ({
  role: "button",
  tabindex,
  /** @param {Event} event */
  onclick(event) {
    const path = steps.map((step) => (typeof step === "number" ? String(step) : JSON.parse(step)));
    const literal = "{[".includes(value.charAt(0)) ? "" : unescaped(value);
    choose({ path, literal }, /** @type {HTMLElement} */ (event.currentTarget));
  },
});

/** @param {string} label @param {string} hex @param {Marks} [marks] */
export function hexBlock(label, hex, marks = []) {
  /** @type {Marks} */
  const byteMarks = marks.map(([start, end]) => [start / 2, end / 2]);
  return block(
    label,
    (hex.match(/.{1,32}/g) ?? []).map((line, i) => {
      const groups = line.match(/.{1,4}/g) ?? [];
      const letters = (line.match(/../g) ?? [])
        .map((pair) => parseInt(pair, 16))
        .map((n) => (n > 31 && n < 127 ? String.fromCharCode(n) : "·"));
      return [
        h("span", "muted", (i * 16).toString(16).padStart(4, "0")),
        " ",
        ...groups.flatMap((group, j) => [" ", ...marked(group, marks, i * 32 + j * 4)]),
        " ".repeat(2 + (hex.length > 32 ? 39 - groups.join(" ").length : 0)),
        h("span", "json-string", marked(letters.join(""), byteMarks, i * 16)),
        "\n",
      ];
    }),
    "hex",
  );
}
