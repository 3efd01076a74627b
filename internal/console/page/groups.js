// The list of groups.

import { get } from "./api.js";
import { trend } from "./chart.js";
import { badge, h, muted, patch } from "./dom.js";
import { count, number, words } from "./format.js";
import { listTotal, pagedTable, searchField } from "./lists.js";
import { href, noneYet } from "./page.js";

/**
 * @typedef {{name: string, type: string, state: string, assignor?: string, coordinator: number, memberCount: number,
 *   topics: string[], topicCount: number, lag: number, stalledMillis?: number, noCommit?: boolean,
 *   samples?: import("./chart.js").Samples}} Group
 */

/** @param {Group} g */
export function stateBadge(g) {
  if (g.stalledMillis) return badge("Stalled", "bad");
  if (g.state.endsWith("Rebalance")) return badge("Rebalancing", "warn");
  if (g.state === "Stable") return g.noCommit ? badge("No commit", "warn") : badge("Stable", "good");
  return badge(words(g.state), g.state === "Empty" ? "" : "warn");
}

/** @param {import("./page.js").Page} page @param {import("./api.js").List<Group>} list @param {string} empty */
export const groupTable = (page, list, empty) =>
  pagedTable(
    page,
    {
      label: "Groups",
      key: (g) => g.name,
      open: (g) => href("groups", g.name),
      empty,
      columns: [
        { head: "Name", sort: "", look: "xl wrap", cell: (g) => g.name || muted("(no name)") },
        { head: "State", look: "m", cell: stateBadge },
        { head: "Type", look: "s minor", cell: (g) => muted(g.type) },
        {
          head: "Topics",
          look: "minor",
          cell: (g) => [
            g.topics.join(", "),
            g.topicCount > g.topics.length && muted(` and ${number(g.topicCount - g.topics.length)} more`),
          ],
        },
        { head: "Members", sort: "members", look: "num s minor", cell: (g) => g.memberCount || muted("0") },
        { head: "Lag", sort: "lag", look: "num s", cell: (g) => (g.lag ? number(g.lag) : muted("0")) },
        { head: "Trend", look: "m minor", cell: (g) => trend(g.samples) },
      ],
    },
    list,
  );

/** @param {import("./page.js").Page} page */
export function show(page) {
  const total = h("span", { class: "total", role: "status" });
  const list = h("div", "card");
  const stalled = h("div");
  page.show(
    { title: "Groups", beside: total },
    h("div", "filters", searchField(page, "Search by name, topic, type or state"), stalled),
    list,
  );
  const params = ["q", "sort", "skip"];
  page.load(params, async (signal) => {
    /** @type {import("./api.js").List<Group> & {still: number}} */
    const found = await get("groups", page.pick(...params), signal);
    patch(total, listTotal(page, found));
    patch(
      stalled,
      found.still > 0 &&
        h(
          "a",
          { class: "button alarm", href: page.with({ q: "stalled", skip: "" }) },
          count(found.still, "stalled group"),
        ),
    );
    patch(
      list,
      groupTable(
        page,
        found,
        page.get("q") ? "No group matches." : `${noneYet("groups")} They appear here as consumers join.`,
      ),
    );
  });
}
