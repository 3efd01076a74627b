// A list that grows at both ends: automatically with new rows, and on request with older ones.
// Updates pause while the user is reading the list.

import { button, find, h, patch } from "./dom.js";
import { notLoaded, table } from "./lists.js";

/** @typedef {import("./page.js").Page} Page */
/**
 * The result of a poll for new rows. Calling take advances the source past them.
 * @template T
 * @typedef {{rows: T[], take: () => void, gap?: boolean, outdated?: boolean}} Update
 */
/**
 * @template T
 * @typedef {object} Source
 * @property {boolean} newestFirst
 * @property {() => boolean} hasMore
 * @property {(signal: AbortSignal) => Promise<T[] | null>} more Returns null if the earlier rows are outdated.
 * @property {(signal: AbortSignal) => Promise<Update<T>>} poll
 * @property {(rows: T[]) => void} dropped Receives rows dropped from the end, so that more() returns them again.
 * @property {(rows: T[], signal: AbortSignal) => Promise<unknown>} [revise] Updates rows that may have changed.
 * @property {(row: T) => boolean} [exists]
 * @property {() => boolean} [incomplete] Whether the last response lacked rows that could not be loaded.
 * @property {(shown: number, searching: boolean) => import("./dom.js").Child} status
 */

const pageRows = 50;
/** How many rows are kept while new ones arrive, and how many the user can load. */
const liveRows = 100;
const maxRows = 500;

/** The button that pauses a feed. @param {Page} page */
export function liveButton(page) {
  // The style sheet shows the second label instead of the first while a load fails.
  const labels = [h("span", "dot"), h("span", "working", "Live"), h("span", "failing", "Retrying")];
  const live = button(labels, () => page.set({ paused: page.get("paused") ? "" : "1" }), "live");
  page.watch(["paused"], () => {
    live.ariaPressed = String(!page.get("paused"));
  });
  return live;
}

/**
 * @template T
 * @param {Page} page @param {string[]} filters The URL parameters whose change restarts the list.
 * @param {string} noun @param {() => import("./lists.js").Table<T>} shape @param {() => Source<T>} newSource
 * @param {string} opened The URL parameter that identifies the open row.
 */
export function feed(page, filters, noun, shape, newSource, opened) {
  const list = h("div", "card");
  const pill = h("div", "pill");
  let source = newSource();
  /** @type {T[]} */
  let rows = [];
  let query = "";
  let wanted = pageRows;
  let loaded = false; // the source has responded
  let waiting = false; // there are new rows that are not shown yet
  let passed = 0; // how many of the first rows were dropped to make room for later ones

  const searching = () => !loaded || (rows.length < wanted && source.hasMore());
  const reading = () =>
    Boolean(
      page.get(opened) ||
      scrollY > 200 ||
      find("tbody :focus-visible", list) ||
      (!getSelection()?.isCollapsed && list.contains(getSelection()?.anchorNode ?? null)),
    );

  function paint() {
    if (!loaded) return;
    patch(
      pill,
      (waiting || passed > 0) &&
        button(
          `↑ ${passed ? "Back to the first" : "Show new"} ${noun}`,
          () => {
            query = "";
            scrollTo(0, 0);
            find("h1")?.focus();
            page.set({ [opened]: "" });
            dispatchEvent(new Event("refresh"));
          },
          "primary small",
        ),
    );
    const layout = shape();
    if (searching()) layout.empty = "Searching…";
    else if (source.incomplete?.()) layout.empty = notLoaded;
    patch(
      list,
      table(page, layout, rows),
      (rows.length > 0 || searching()) &&
        h(
          "div",
          "foot",
          source.status(passed + rows.length, searching()),
          passed > 0 && `, of which the last ${rows.length} are shown`,
          source.hasMore() &&
            button(
              source.newestFirst ? `Older ${noun}` : `Later ${noun}`,
              () => {
                wanted = rows.length + pageRows;
                dispatchEvent(new Event("refresh"));
              },
              "small",
            ),
        ),
    );
  }

  /** @param {AbortSignal} signal */
  async function follow(signal) {
    const update = await source.poll(signal);
    if (update.outdated) return restart();
    if (source.newestFirst && update.rows.length > 0 && rows.length > 0 && reading()) {
      waiting = true;
      return;
    }
    update.take();
    waiting = false;
    rows = rows.filter((row) => source.exists?.(row) ?? true);
    if (!source.newestFirst) return append(update.rows);
    rows = update.gap ? update.rows : [...update.rows, ...rows];
    if (update.rows.length > 0 && rows.length > Math.max(liveRows, wanted))
      source.dropped(rows.splice(Math.max(liveRows, wanted)));
    if (update.gap) wanted = pageRows;
  }

  /** @param {T[]} more */
  function append(more) {
    rows.push(...more);
    if (rows.length <= maxRows) return;
    const excess = rows.splice(0, rows.length - maxRows).length;
    wanted -= excess;
    passed += excess;
  }

  function restart() {
    source = newSource();
    [rows, wanted, loaded, waiting, passed] = [[], pageRows, false, false, 0];
  }

  page.load(
    [...filters, "paused"],
    async (signal) => {
      const now = JSON.stringify(page.pick(...filters));
      if (now !== query) restart();
      query = now;
      const follows = source.newestFirst ? !passed && !(waiting && reading()) : !source.hasMore();
      if (!searching() && follows && !page.get("paused")) await follow(signal);
      while (searching()) {
        const more = await source.more(signal).catch((problem) => {
          if (!loaded && !signal.aborted) patch(list); // clear the rows of the previous search
          throw problem;
        });
        if (!more) {
          restart();
          continue;
        }
        append(more);
        loaded = true;
        paint();
      }
      paint();
      await source.revise?.(rows, signal);
      paint();
    },
    1000,
  );
  page.watch([opened], paint);
  return h("div", "feed", pill, list);
}
