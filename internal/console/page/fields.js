// The user's choices for a topic's records: fields as columns, filters on fields, and formats.
// All are in the URL. The columns and the formats are the topic's layout, which the browser also remembers.

import { brief, formatLabel } from "./datum.js";
import { button, find, h, muted, patch } from "./dom.js";
import { toast } from "./forms.js";
import { chip } from "./lists.js";

/** @typedef {import("./page.js").Page} Page */

/** Every link within a topic keeps these, because they decide what Send writes. */
export const formatParams = ["keyAs", "valueAs"];
export const layoutParams = ["column", ...formatParams];

/** The broker's limit for columns, and for filters. */
const maxFields = 12;
/** The longest value to filter by. The broker limits the length of a URL. */
const maxLiteral = 500;

/** @param {string} topic @param {string} param */
const storageKey = (topic, param) => `kbroker.${param}.${topic}`;

/** @param {string} topic @param {string} param @returns {string[]} */
function remembered(topic, param) {
  try {
    return JSON.parse(localStorage.getItem(storageKey(topic, param)) ?? "[]");
  } catch {
    return []; // storage is disabled for this site
  }
}

/**
 * Changes a part of the layout, and remembers it. Following someone's link doesn't change what is remembered.
 * @param {Page} page @param {string} param @param {string[]} values
 */
export function setLayout(page, param, values) {
  const key = storageKey(page.name ?? "", param);
  try {
    if (values.length > 0) localStorage.setItem(key, JSON.stringify(values));
    else localStorage.removeItem(key);
  } catch {
    /* the choice is then only in the URL */
  }
  page.set({ [param]: values });
}

/** Adds the remembered layout to a URL that lacks it. @param {Page} page */
export function restoreLayout(page) {
  for (const param of layoutParams)
    page.watch([param], () => {
      const values = remembered(page.name ?? "", param);
      if (values.length > 0 && !page.get(param)) page.set({ [param]: values });
    });
}

/** @param {string} topic @param {Page} [page] The topic's page, whose URL takes precedence. */
export function topicFormats(topic, page) {
  const [keyAs, valueAs] = formatParams.map((param) => page?.get(param) || remembered(topic, param)[0] || "");
  return { keyAs, valueAs };
}

/** The broker's notation for a field. @param {string[]} names */
const pathOf = (names) => names.map((name) => name.replaceAll(/[\\.=]/g, "\\$&")).join(".");

/** Splits a column or filter into the names of its path, and the value if there is one. @param {string} text */
function parse(text) {
  const [, path, literal] = /^((?:\\.|[^=])*)=?(.*)$/s.exec(text) ?? [];
  const names = Array.from(`.${path}`.matchAll(/\.((?:\\.|[^.])*)/gs), ([, name]) => name.replaceAll(/\\(.)/gs, "$1"));
  return { names, literal };
}

/** Most fields are in the value, so their labels omit that. @param {string[]} names */
const labelOf = (names) => (names[0] === "value" && names.length > 1 ? names.slice(1) : names).join(".");

/**
 * A column's heading: the last two names of its path, or as many as tell it from the other columns.
 * @param {string[]} names @param {string[][]} all
 */
function headOf(names, all) {
  for (let n = 2; n < names.length; n++) {
    const end = pathOf(names.slice(-n));
    const isUnique = all.filter((other) => pathOf(other.slice(-n)) === end).length === 1;
    if (isUnique && !/^\d*$/.test(names[names.length - n])) return names.slice(-n).join(".");
  }
  return labelOf(names);
}

/** @param {Page} page @returns {import("./lists.js").Column<import("./records.js").Row>[]} */
export function fieldColumns(page) {
  const all = page.all("column").map((column) => parse(column).names);
  return all.map((names, i) => ({
    head: headOf(names, all),
    look: "mono chosen",
    cell: (r) => (r.cells?.[i] ? h("span", { title: r.cells[i].text }, brief(r.cells[i])) : muted("–")),
  }));
}

/** @param {Page} page @param {string} param @param {string} value */
const without = (page, param, value) => page.all(param).filter((other) => other !== value);

/** Shows the filters, columns and formats. @param {Page} page */
export function chips(page) {
  const row = h("div", "chips");
  /** @param {string} noun @param {string} text @param {() => unknown} remove */
  const removable = (noun, text, remove) =>
    chip(noun, text, () => {
      remove();
      (find("button", row) ?? find("h1"))?.focus();
    });
  /** @param {string} filter */
  const filterChip = (filter) => {
    const { names, literal } = parse(filter);
    const remove = () => page.set({ filter: without(page, "filter", filter) });
    return removable("filter", `${labelOf(names)} = ${literal}`, remove);
  };
  /** @param {string} column */
  const columnChip = (column) =>
    removable("column", labelOf(parse(column).names), () => setLayout(page, "column", without(page, "column", column)));
  /** @param {string} param @param {string} noun */
  const formatChips = (param, noun) =>
    page
      .all(param)
      .map((form) => removable("format", `${noun} as ${formatLabel(form)}`, () => setLayout(page, param, [])));
  /** @param {string} label @param {HTMLElement[]} members */
  const group = (label, members) => members.length > 0 && h("div", "chips", muted(label), members);

  page.watch(["filter", ...layoutParams], () =>
    patch(
      row,
      group("Filters", page.all("filter").map(filterChip)),
      group("Columns", page.all("column").map(columnChip)),
      group("Show", [...formatChips("keyAs", "keys"), ...formatChips("valueAs", "values")]),
    ),
  );
  return row;
}

/** Tells the user if these are too many columns or filters. @param {string[]} values */
function fits(values) {
  if (values.length > maxFields) toast(`The limit is ${maxFields} columns and ${maxFields} filters. Remove one first.`);
  return values.length <= maxFields;
}

/** Replaces a field's filter. @param {Page} page @param {string} path @param {string} literal */
export function filterBy(page, path, literal) {
  const filter = [...page.all("filter").filter((other) => !other.startsWith(`${path}=`)), `${path}=${literal}`];
  if (fits(filter)) page.set({ filter });
}

/**
 * Opens the menu of a field that was clicked.
 * @param {Page} page @param {string} part "key" or "value" @param {import("./code.js").Field} field
 * @param {HTMLElement} element
 */
export function fieldMenu(page, part, { path, literal }, element) {
  const selection = getSelection();
  if (selection?.isCollapsed === false && selection.containsNode(element, true)) return; // the user is selecting text
  const column = pathOf([part, ...path]);
  const columns = without(page, "column", column);
  /** @param {string} label @param {() => unknown} apply */
  const choice = (label, apply) =>
    button(
      label,
      () => {
        menu.hidePopover();
        apply();
      },
      "plain",
    );
  /** @param {string[]} values */
  const setColumns = (values) => fits(values) && setLayout(page, "column", values);

  const menu = h(
    "div",
    { popover: "auto", class: "menu card", role: "group", "aria-label": "Field" },
    h("small", "mono", labelOf([part, ...path])),
    page.all("column").includes(column)
      ? choice("Remove this column", () => setColumns(columns))
      : choice("Add as a column", () => setColumns([...columns, column])),
    literal.length > maxLiteral
      ? h("small", {}, "This value is too long for a filter.")
      : literal && choice("Filter by this value", () => filterBy(page, column, literal)),
  );
  // The menu's own keys must not reach the page, where Escape would also close the record.
  menu.onkeydown = (event) => {
    event.stopPropagation();
    if (event.key === "ArrowDown") find("button:last-of-type", menu)?.focus();
    else if (event.key === "ArrowUp") find("button", menu)?.focus();
    else return;
    event.preventDefault();
  };
  menu.addEventListener("toggle", () => menu.matches(":popover-open") || menu.remove());
  element.closest("pre")?.after(menu);
  menu.showPopover();
  const { left, bottom } = element.getBoundingClientRect();
  const margin = 8;
  menu.style.left = `${Math.min(left, document.documentElement.clientWidth - menu.offsetWidth - margin)}px`;
  menu.style.top = `${Math.min(bottom, innerHeight - menu.offsetHeight - margin)}px`;
  find("button", menu)?.focus();
}
