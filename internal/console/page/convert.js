// Converts the text of a key or value when its form changes in the send dialog.

import { numberForms } from "./datum.js";

const textForms = ["text", "json", "schema"];
export const byteForms = ["hex", "base64"];

/** A text area would change a carriage return, and hides other control characters. */
const unfit = /(?![\t\n])\p{Cc}/u;
const numberLiteral = /^\s*(-?\d+(\.\d+)?(e[+-]?\d+)?|NaN|-?Infinity)\s*$/i;

/**
 * Returns the same value in another form, or "" if it has none there.
 * @param {string} text @param {string} from @param {string} to
 */
export function converted(text, from, to) {
  if (from === to) return text;
  if (textForms.includes(to) && !byteForms.includes(from)) return text;
  if (to in numberForms && !byteForms.includes(from)) return numberLiteral.test(text) ? text : "";
  try {
    return text === "" ? "" : textOf(bytesOf(text, from), to);
  } catch {
    return ""; // the text isn't valid in its form, or its bytes aren't in the other
  }
}

/** @param {string} text @param {string} form */
function bytesOf(text, form) {
  const compact = text.replaceAll(/\s/g, "");
  if (form === "text" || form === "json") return new TextEncoder().encode(text);
  if (form === "base64") return Uint8Array.from(atob(compact), (c) => c.charCodeAt(0));
  if (form === "hex" && /^(0x)?([\da-fA-F]{2})*$/.test(compact))
    return Uint8Array.from(compact.replace("0x", "").match(/../g) ?? [], (digits) => parseInt(digits, 16));
  if (!(form in numberForms) || !numberLiteral.test(text)) throw new RangeError(form);

  const { size } = numberForms[form];
  const view = new DataView(new ArrayBuffer(8));
  if (form === "double") view.setFloat64(0, Number(compact));
  else if (BigInt.asIntN(8 * size, BigInt(compact)) === BigInt(compact)) view.setBigInt64(0, BigInt(compact));
  else throw new RangeError(form);
  return new Uint8Array(view.buffer, 8 - size);
}

/** @param {Uint8Array} bytes @param {string} form @returns {string} */
function textOf(bytes, form) {
  if (form === "hex") return Array.from(bytes, (b) => b.toString(16).padStart(2, "0")).join("");
  if (form === "base64") return btoa(Array.from(bytes, (b) => String.fromCharCode(b)).join(""));
  if (textForms.includes(form)) {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
    return unfit.test(text) ? "" : text;
  }
  if (form === "double" && bytes.length === numberForms.double.size) {
    const n = new DataView(bytes.slice().buffer).getFloat64(0);
    return Object.is(n, -0) ? "-0" : String(n);
  }
  // Fewer bytes are a number without its leading zeros.
  const size = form === "integer" || form === "long" ? numberForms[form].size : 0;
  return bytes.length > size ? "" : String(BigInt.asIntN(8 * size, BigInt(`0x${textOf(bytes, "hex")}`)));
}
