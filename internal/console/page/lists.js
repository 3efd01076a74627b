// Tables and their controls: filters, tabs, pages, and the panel of an opened row.

import { isUnavailable, reason } from "./api.js";
import { badge, button, find, h, icon, notice, patch, printable } from "./dom.js";
import { number } from "./format.js";
import { href, loadNotice } from "./page.js";

/** @typedef {import("./dom.js").Child} Child */
/** @typedef {import("./page.js").Page} Page */
/**
 * @template T
 * @typedef {object} Column
 * @property {string} head
 * @property {(row: T) => Child} cell
 * @property {string} [look] CSS classes: a width (s, m, l, xl), num, mono, wrap, and minor (hidden if narrow).
 * @property {string} [sort] The value of the URL parameter "sort" that sorts by this column.
 */
/**
 * @template T
 * @typedef {object} Table
 * @property {string} label
 * @property {Column<T>[]} columns
 * @property {(row: T) => string} key
 * @property {(row: T) => string} [open] The URL that a row links to. The row's first cell is the link.
 * @property {(row: T) => boolean} [current]
 * @property {Child} empty
 */

const pageRows = 50;
const typingMillis = 120;

/** Replaces the text of an empty list if a part of the list is missing. */
export const notLoaded = "This list could not be loaded completely, so it may not be empty.";

/**
 * The size of a list, for its heading.
 * @param {Page} page @param {import("./api.js").List<unknown>} list
 */
export function listTotal(page, { total, problems = [] }) {
  const size = page.get("q") ? `${number(total)} found` : number(total);
  if (problems.length === 0) return size;
  return total === 0 ? "unknown" : `at least ${size}`;
}

/** A partition's replicas, by broker. @param {number[]} replicas @param {number[] | null} isr */
export const replicaBadges = (replicas, isr) =>
  replicas.map((id) => (isr?.includes(id) ? badge(`Broker ${id}`) : badge(`Broker ${id} is out of sync`, "bad")));

/** @template T @param {Page} page @param {Table<T>} of @param {T[]} rows */
export function table(page, { label, columns, key, open, current, empty }, rows) {
  if (rows.length === 0) return h("div", "empty", empty);
  const heads = columns.map(({ head, look, sort }) =>
    h(
      "th",
      { scope: "col", class: look, "aria-sort": sort === page.get("sort") && (sort ? "descending" : "ascending") },
      sort === undefined
        ? h("span", look?.includes("do") ? "unseen" : "", head)
        : h("a", { href: page.with({ sort, skip: "" }) }, head),
    ),
  );
  return h(
    "table",
    { "aria-label": label },
    h("thead", {}, h("tr", {}, heads)),
    h(
      "tbody",
      {},
      rows.map((row) =>
        h(
          "tr",
          {
            "data-key": key(row),
            class: open && "opens",
            "aria-current": current?.(row) && "true",
            onclick: open && openRow,
          },
          columns.map(({ cell, look }, i) =>
            h("td", look ?? "", open && i === 0 ? h("a", { class: "open", href: open(row) }, cell(row)) : cell(row)),
          ),
        ),
      ),
    ),
  );
}

/** A click anywhere in a row opens it, unless it selects text. @param {Event} event */
function openRow(event) {
  if (/** @type {Element} */ (event.target).closest("a, button") || !getSelection()?.isCollapsed) return;
  const first = find(".open", /** @type {Element} */ (event.currentTarget));
  first?.focus({ preventScroll: true });
  first?.click();
}

/**
 * A page of a list, with links to the other pages.
 * @template T @param {Page} page @param {Table<T>} of @param {import("./api.js").List<T>} list
 */
export function pagedTable(page, of, { rows, total, skip, problems = [] }, param = "skip") {
  /** @param {string} label @param {number} to */
  const step = (label, to) =>
    h(
      "button",
      {
        type: "button",
        class: "small",
        "aria-disabled": (to < 0 || to >= total) && "true",
        onclick: () => {
          if (to >= 0 && to < total) location.hash = page.with({ [param]: to || "" });
        },
      },
      label,
    );
  return [
    problems.map((text) => loadNotice(text)),
    table(page, problems.length > 0 ? { ...of, empty: notLoaded } : of, rows),
    total > pageRows &&
      h(
        "div",
        "foot",
        `${number(skip + 1)}–${number(skip + rows.length)} of ${number(total)}`,
        h("div", "actions", step("Previous", skip - pageRows), step("Next", skip + pageRows)),
      ),
  ];
}

/**
 * A field that filters while the user types. Enter opens the first row.
 * @param {Page} page
 * @param {string} param
 * @param {string} label
 */
export function filterField(page, param, label) {
  let timer = 0;
  const apply = () => {
    clearTimeout(timer);
    page.set({ [param]: input.value, skip: "" });
  };
  const input = h("input", {
    type: "search",
    placeholder: label,
    "aria-label": label,
    autocomplete: "off",
    spellcheck: "false",
    autocapitalize: "off",
    maxlength: 500,
  });
  input.oninput = () => {
    clearTimeout(timer);
    timer = setTimeout(apply, typingMillis);
  };
  input.onkeydown = async (event) => {
    if (event.key !== "Enter" || event.isComposing) return;
    apply();
    await page.settled();
    const first = page.signal.aborted ? null : find("tbody .open");
    first?.focus();
    first?.click();
  };
  page.watch([param], () => {
    input.value = page.get(param);
  });
  return input;
}

/** The search field, which the / key focuses. @param {Page} page @param {string} label */
export const searchField = (page, label) => h("div", "search", icon("search"), filterField(page, "q", label));

/** @param {Page} page @param {string} param @param {string} label */
export function filterBox(page, param, label) {
  const box = h("input", { type: "checkbox" });
  box.onchange = () => page.set({ [param]: box.checked ? "1" : "", skip: "" });
  page.watch([param], () => {
    box.checked = page.get(param) !== "";
  });
  return h("label", "check", box, label);
}

/**
 * A choice that a click removes.
 * @param {string} noun For screen readers. @param {string} text @param {() => unknown} remove
 */
export const chip = (noun, text, remove) =>
  button([h("span", { title: printable(text) }, text), icon("close")], remove, "chip", `Remove the ${noun} ${text}`);

/**
 * @param {Page} page @param {[tab: string, label: string][]} all The first tab's ID is "".
 * @param {string[]} kept The URL parameters that all tabs share.
 */
export function tabs(page, all, kept = []) {
  const nav = h("nav", { class: "tabs", "aria-label": "Sections" });
  /** @param {string} tab */
  const hrefOf = (tab) => href(page.view, page.name, { tab, ...page.pick(...kept) });
  page.watch(kept, () =>
    patch(
      nav,
      all.map(([tab, label]) => h("a", { href: hrefOf(tab), "aria-current": tab === page.get("tab") && "page" }, label)),
    ),
  );
  return nav;
}

/**
 * Shows a list next to a detail panel for the row that a URL parameter identifies.
 * @param {Page} page @param {string} param @param {HTMLElement} list @param {(id: string) => string} title
 * @param {(id: string) => Promise<Child>} load
 * @param {string[]} related The URL parameters whose change reloads the panel, without moving the focus.
 *   So does the event "outdated" on the page's root.
 */
export function withPanel(page, param, list, title, load, related = []) {
  const both = h("div", "split", list);
  /** @type {(() => unknown) | undefined} */
  let reload;
  const open = async () => {
    const id = page.get(param);
    find(".panel", both)?.remove();
    reload = undefined;
    if (!id) return;
    const close = () => {
      const row = find("tr[aria-current] .open", list);
      page.set({ [param]: "" });
      (row ?? find("h1"))?.focus();
    };
    const body = h("div", "stack");
    const panel = h(
      "section",
      { class: "panel card", tabindex: 0, "aria-label": title(id) },
      h("div", "bar", h("h2", {}, title(id)), button(icon("close"), close, "plain close", "Close")),
      body,
    );
    both.append(panel);
    queueMicrotask(() => panel.focus({ preventScroll: true }));
    let loads = 0;
    const fill = async () => {
      const current = ++loads;
      const content = await load(id).catch((problem) => {
        if (isUnavailable(problem))
          addEventListener("refresh", () => panel.isConnected && fill(), { once: true, signal: page.signal });
        return notice(reason(problem));
      });
      if (current !== loads) return;
      if (body.contains(document.activeElement)) panel.focus({ preventScroll: true });
      body.replaceChildren(); // the new elements' handlers refer to each other, so the old elements can't be reused
      patch(body, content);
      const match = scrollBlockToMatch(panel);
      if (current === 1) match?.scrollIntoView({ block: "nearest" }); // not while the user types in a field above
    };
    reload = fill;
    await fill();
  };
  page.watch(related, () => reload?.());
  page.root.addEventListener("outdated", () => reload?.(), { signal: page.signal });
  page.watch([param], open);
  return both;
}

/** Scrolls the last block that has a match to its first match, and returns that. @param {Element} panel */
function scrollBlockToMatch(panel) {
  const block = [...panel.querySelectorAll("pre:has(.match)")].at(-1);
  const match = block && find(".match", block);
  if (!match) return null;
  const below = match.getBoundingClientRect().bottom - block.getBoundingClientRect().bottom;
  if (below > 0) block.scrollTop += below + block.clientHeight / 2;
  return match;
}
