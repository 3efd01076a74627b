// Code blocks: highlighted JSON, plain text, and hex. JSON is formatted without parsing, so numbers keep all digits.

import { h } from "./dom.js";

const tokens = /"(?:[^"\\]|\\.)*"?|[{[]\s*[}\]]|[{}[\],:]|[^\s"{}[\],:]+/g;
/** Invisible characters, and those that change the text direction. */
const unseen = /([\u0080-\u00a0\u00ad\u061c\u200b\u200e\u200f\u2028-\u202e\u2060-\u2069\ufeff])/;
/** The maximum indentation level, and the maximum length of a text that is highlighted. */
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

/** @param {string} text @param {(token: string, kind: string) => void} emit */
function layOut(text, emit) {
  let depth = 0;
  const line = () => `\n${"  ".repeat(Math.max(0, Math.min(depth, maxDepth)))}`;
  const all = unescaped(text).match(tokens) ?? [];
  all.forEach((token, i) => {
    if (token === "{" || token === "[") depth++;
    if (token === "}" || token === "]") depth--;
    if (token === "{" || token === "[" || token === ",") emit(token + line(), "");
    else if (token === "}" || token === "]") emit(line() + token, "");
    else if (token === ":") emit(": ", "");
    else
      emit(
        token,
        token[0] === '"' ? (all[i + 1] === ":" ? "name" : "string") : "{[".includes(token[0]) ? "" : "literal",
      );
  });
}

/** @param {string} text */
export function indented(text) {
  let whole = "";
  layOut(text, (token) => {
    whole += token;
  });
  return whole;
}

/** Text with markers in place of invisible characters. @param {string} text */
export const visible = (text) =>
  text.length > maxColoured
    ? [text]
    : text
        .split(unseen)
        .map((part, i) =>
          i % 2 ? h("mark", {}, `U+${part.charCodeAt(0).toString(16).toUpperCase().padStart(4, "0")}`) : part,
        );

/** @param {string} label @param {import("./dom.js").Child} content @param {string} look */
const block = (label, content, look = "") =>
  h("pre", { tabindex: 0, role: "group", "aria-label": label, class: look }, content);

/** @param {string} label @param {string} text */
export const textBlock = (label, text) => block(label, visible(text));

/** @param {string} label @param {string} text */
export function jsonBlock(label, text) {
  if (text.length > maxColoured) return block(label, indented(text));
  /** @type {(string | HTMLElement)[]} */
  const parts = [];
  layOut(text, (token, kind) => parts.push(kind ? h("span", `json-${kind}`, visible(token)) : token));
  return block(label, parts);
}

/** @param {string} label @param {string} hex */
export function hexBlock(label, hex) {
  return block(
    label,
    (hex.match(/.{1,32}/g) ?? []).map((line, i) => {
      const pairs = line.match(/../g) ?? [];
      const letters = pairs
        .map((pair) => parseInt(pair, 16))
        .map((n) => (n > 31 && n < 127 ? String.fromCharCode(n) : "·"));
      return [
        h("span", "muted", (i * 16).toString(16).padStart(4, "0")),
        `  ${line.replace(/.{4}(?!$)/g, "$& ").padEnd(hex.length > 32 ? 39 : 0)}  `,
        h("span", "json-string", letters.join("")),
        "\n",
      ];
    }),
    "hex",
  );
}
