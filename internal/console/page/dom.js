// All elements are created here. Strings become text, never HTML.

/** @typedef {Node | string | number | false | null | undefined} Leaf */
/** @typedef {Leaf | Leaf[] | (Leaf | Leaf[])[]} Child */
/** @typedef {Record<string, string | number | boolean | undefined | ((event: Event) => unknown)>} Attributes */

/** Control characters other than tabs and line breaks, and the characters that change the text direction. */
const controls = /(?![\t\n\r])[\p{Cc}\p{Bidi_Control}]/gu;

/** Escapes the characters with which a name could hide or reorder the text around it. @param {string} text */
export const printable = (text) => text.replace(controls, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`);

/** @param {Element} parent @param {Child[]} children */
function nodes(parent, children) {
  const shown = parent instanceof HTMLTextAreaElement ? String : printable; // a text area's content is sent or copied
  return children
    .flat(3)
    .filter((c) => c || c === 0)
    .map((c) => (c instanceof Node ? c : new Text(shown(String(c)))));
}

/**
 * @template {Element} E
 * @param {E} element @param {Attributes | string} attributes A string is the class. @param {Child[]} children
 */
function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(typeof attributes === "string" ? { class: attributes } : attributes)) {
    if (typeof value === "function") Reflect.set(element, name, value);
    else if (value !== false && value !== undefined) element.setAttribute(name, value === true ? "" : String(value));
  }
  for (const node of nodes(element, children)) element.append(node);
  return element;
}

/**
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag @param {Attributes | string} attributes @param {Child[]} children
 */
export const h = (tag, attributes = {}, ...children) => fill(document.createElement(tag), attributes, children);

/** @param {string} tag @param {Attributes} attributes @param {Child[]} children */
export const svg = (tag, attributes, ...children) =>
  fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

/** @param {string} selector @param {ParentNode} within @returns {HTMLElement | null} */
export const find = (selector, within = document) => within.querySelector(selector);

/** @param {string} id */
export const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** @param {Node} node */
const keyOf = (node) => (node instanceof Element ? node.getAttribute("data-key") : null);

/**
 * Sets the children of parent, reusing existing nodes where possible, so that focus, selection and a screen
 * reader's position survive a refresh. Children with data-key are matched at any position.
 * @param {Element} parent @param {Child[]} children
 */
export function patch(parent, ...children) {
  const fresh = nodes(parent, children);
  const wanted = new Set(fresh.map(keyOf));
  /** @type {Map<string, ChildNode>} */
  const kept = new Map();
  for (const old of Array.from(parent.childNodes)) {
    const key = keyOf(old);
    if (key === null) continue;
    if (wanted.has(key)) kept.set(key, old);
    else old.remove();
  }
  let at = parent.firstChild;
  for (const node of fresh) {
    const key = keyOf(node);
    const old = key !== null ? kept.get(key) : at && keyOf(at) === null && at.nodeName === node.nodeName && at;
    if (key !== null) kept.delete(key);
    if (old && old === at) at = at.nextSibling;
    else parent.insertBefore(old || node, at);
    if (old) update(old, node);
  }
  while (at) {
    const gone = at;
    at = at.nextSibling;
    gone.remove();
  }
}

/** @param {Node} old @param {Node} fresh */
function update(old, fresh) {
  if (!(old instanceof Element && fresh instanceof Element)) {
    if (old.nodeValue !== fresh.nodeValue) old.nodeValue = fresh.nodeValue;
    return;
  }
  for (const name of old.getAttributeNames()) if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  Reflect.set(old, "onclick", Reflect.get(fresh, "onclick"));
  patch(old, [...fresh.childNodes]);
}

const icons = {
  topics: "M4 6h16M4 12h16M4 18h10",
  groups:
    "M9 11a3.5 3.5 0 1 0 0-7 3.5 3.5 0 0 0 0 7M2 20c0-4 3-6 7-6s7 2 7 6M16 4.5a3.5 3.5 0 0 1 0 6M19 15c2 1 3 2.5 3 5",
  clients: "M4 5h16v11H4zM9 20h6M12 16v4",
  requests: "M4 8h15l-4-4M20 16H5l4 4",
  schemas: "M8 4C4 4 8 12 3 12c5 0 1 8 5 8M16 4c4 0 0 8 5 8-5 0-1 8-5 8",
  brokers: "M4 4h16v6H4zM4 14h16v6H4zM8 7h.01M8 17h.01",
  links: "M10 14l4-4M8.5 11.5l-3 3a3 3 0 0 0 4 4l3-3M15.5 12.5l3-3a3 3 0 0 0-4-4l-3 3",
  access: "M12 3l8 3v6c0 5-4 8-8 9-4-1-8-4-8-9V6z",
  tests: "M9 3h6M10 3v6L4.5 19a1.3 1.3 0 0 0 1 2h13a1.3 1.3 0 0 0 1-2L14 9V3M7 15h10",
  search: "M11 18a7 7 0 1 0 0-14 7 7 0 0 0 0 14M21 21l-5-5",
  close: "M6 6l12 12M18 6L6 18",
  theme: "M20 14.5A8.5 8.5 0 0 1 9.5 4 8.5 8.5 0 1 0 20 14.5",
};

/** @typedef {keyof typeof icons} Icon */
/** @param {Icon} name */
export const icon = (name) =>
  svg("svg", { class: "icon", viewBox: "0 0 24 24", "aria-hidden": "true" }, svg("path", { d: icons[name] }));

/**
 * @param {Child} label
 * @param {() => unknown} onclick
 * @param {string} look
 * @param {string} [name] For screen readers.
 */
export const button = (label, onclick, look = "", name) =>
  h("button", { type: "button", class: look, onclick, "aria-label": name }, label);

/** @param {Child} text @param {"" | "good" | "warn" | "bad" | "info"} tone */
export const badge = (text, tone = "") => h("span", `badge ${tone}`, text);

/** @param {Child} text @param {"" | "good" | "warn" | "bad"} tone */
export const notice = (text, tone = "bad") => h("div", `notice ${tone}`, text);

/** @param {Child} text */
export const muted = (text) => h("span", "muted", text);

/** A list of names and values. Empty values are omitted. @param {[string, Child][]} pairs @param {string} look */
export const facts = (pairs, look = "facts") =>
  h(
    "dl",
    look,
    pairs
      .filter(([, value]) => value || value === 0)
      .map(([name, value]) => h("div", {}, h("dt", {}, name), h("dd", {}, value))),
  );
