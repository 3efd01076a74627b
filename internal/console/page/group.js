// One group: its offsets, its members, and why it may be stalled.

import { get, post, remove } from "./api.js";
import { lagChart } from "./chart.js";
import { badge, button, facts, h, muted, patch } from "./dom.js";
import { duration, number, time } from "./format.js";
import { dialog } from "./forms.js";
import { stateBadge } from "./groups.js";
import { pagedTable, table } from "./lists.js";
import { moveOffsets } from "./offsets.js";
import { about, href, link } from "./page.js";
import { blockedNotice, heldNotice, loadStallNotice, stallParams, unattendedNotice } from "./stall.js";

/** @typedef {import("./page.js").Page} Page */
/**
 * @typedef {{id: string, instanceId?: string, clientId: string, host: string, partitions: Record<string, number[]>}}
 *   Member
 */
/** @typedef {{offset: number, id?: string, ageMillis?: number}} OpenTransaction */
/** @typedef {{topic: string, partition: number}} PartitionID */
/** @typedef {{partitions: number, first: PartitionID, transactions: OpenTransaction[]}} Held */
/**
 * @typedef {{topic: string, partition: number, committed: number, next: number, end: number, lag: number, owner?:
 *   string, stalledMillis?: number, waiting?: boolean, blockedBy?: OpenTransaction, causeUnknown?: boolean,
 *   ageMillis?: number, rates?: {arriving: number, committed: number, overMillis: number}}} Progress
 */
/** @typedef {{timeMillis: number, reason: string, member?: string, leaveReason?: string}} Rebalance */
/**
 * @typedef {import("./groups.js").Group & {members: Member[], list: import("./api.js").List<Progress>,
 *   failingCommits?: {name: string, meaning: string, request: number}[], heldOffsets?: Held,
 *   unattended?: boolean, rebalances?: Rebalance[]}} Group
 */

/** @param {Progress} p */
const nextRecord = (p) =>
  href("topics", p.topic, {
    partition: p.partition,
    from: p.next,
    record: p.lag > 0 ? `${p.partition}:${p.next}` : "",
  });

/** @param {Page} page */
export function show(page) {
  const group = page.name ?? "";
  const summary = h("div", "summary");
  const actions = h("div", "actions");
  const body = h("div", "stack");
  page.show({ title: group || "(no name)", parent: "Groups", beside: summary, actions }, body);
  page.load(["skip", ...stallParams], async (signal) => {
    /** @type {Group} */
    const g = await get("group", { group, skip: page.get("skip") }, signal);
    const stall = await loadStallNotice(page, g, signal);
    patch(
      summary,
      stateBadge(g),
      facts(
        [
          ["Lag", number(g.lag)],
          ["Type", g.type],
          ["Assignor", g.assignor],
          ["Coordinator", `Broker ${g.coordinator}`],
        ],
        "inline",
      ),
    );
    patch(
      actions,
      about.tests && h("a", { class: "button", href: href("requests", undefined, { group }) }, "Requests"),
      about.writes && [
        g.memberCount === 0 && button("Delete group", () => deleteGroup(g)),
        button("Reset offsets", () => moveOffsets(g), "primary"),
      ],
    );
    patch(
      body,
      g.heldOffsets && heldNotice(g.heldOffsets),
      blockedNotice(g),
      g.unattended && unattendedNotice(g),
      stall,
      h("section", { "data-key": "lag", class: "card padded" }, h("h2", {}, "Lag"), lagChart(g.samples, g.lag)),
      h("section", { "data-key": "partitions" }, h("h2", {}, "Partitions"), h("div", "card", partitionTable(page, g))),
      h(
        "section",
        { "data-key": "members" },
        h(
          "h2",
          {},
          "Members ",
          g.memberCount > g.members.length && muted(`the first ${g.members.length} of ${number(g.memberCount)}`),
        ),
        h("div", "card", memberTable(page, g)),
      ),
      g.rebalances &&
        h(
          "section",
          { "data-key": "rebalances", class: "rebalances" },
          h("h2", {}, "Latest rebalances"),
          h("div", "card", rebalanceTable(page, g.rebalances)),
        ),
    );
  });
}

/** @param {number | undefined} perSecond */
function rate(perSecond) {
  if (perSecond === undefined) return muted("–");
  if (perSecond === 0) return muted("0");
  return perSecond < 10 ? perSecond.toFixed(perSecond < 0.1 ? 2 : 1) : number(Math.round(perSecond));
}

/** @param {Page} page @param {Group} g */
const partitionTable = (page, g) =>
  pagedTable(
    page,
    {
      label: "Partitions",
      key: (p) => `${p.topic} ${p.partition}`,
      open: nextRecord,
      empty: "The group has no partitions and no offsets.",
      columns: [
        {
          head: "Partition",
          look: "wrap",
          cell: (p) => [
            `${p.topic} `,
            h("span", "partition", `P${p.partition}`),
            p.stalledMillis ? badge("Stalled", "bad") : null,
            p.waiting && badge("Waiting"),
          ],
        },
        { head: "Member", look: "spare", cell: (p) => p.owner ?? muted("none") },
        { head: "Committed", look: "num m", cell: (p) => (p.committed < 0 ? muted("none") : number(p.committed)) },
        { head: "End offset", look: "num m spare", cell: (p) => number(p.end) },
        { head: "Lag", look: "num s", cell: (p) => (p.lag ? h("b", {}, number(p.lag)) : muted("0")) },
        { head: "Arriving/s", look: "num s minor", cell: (p) => rate(p.rates?.arriving) },
        { head: "Committed/s", look: "num m minor", cell: (p) => rate(p.rates?.committed) },
        {
          head: "Next record",
          look: "num m minor",
          cell: (p) => (p.ageMillis === undefined ? muted("–") : `${duration(Math.max(1, p.ageMillis))} old`),
        },
      ],
    },
    g.list,
  );

/** @param {Page} page @param {Rebalance[]} rebalances */
const rebalanceTable = (page, rebalances) =>
  table(
    page,
    {
      label: "Latest rebalances",
      key: (r) => String(r.index),
      empty: "",
      columns: [
        { head: "Time", look: "time", cell: (r) => time(r.timeMillis) },
        { head: "Reason", look: "wrap", cell: (r) => [r.reason, r.leaveReason && muted(` (${r.leaveReason})`)] },
        { head: "Member", look: "wrap minor", cell: (r) => r.member ?? muted("none") },
      ],
    },
    rebalances.map((r, index) => ({ ...r, index })).reverse(),
  );

/** @param {Page} page @param {Group} g */
const memberTable = (page, g) =>
  table(
    page,
    {
      label: "Members",
      key: (m) => m.id,
      empty: "The group has no active members.",
      columns: [
        {
          head: "Client",
          look: "wrap",
          cell: (m) => [
            about.tests && m.clientId
              ? h("a", { class: "client", href: href("requests", undefined, { client: m.clientId }) }, m.clientId)
              : m.clientId,
            m.instanceId && badge(m.instanceId),
            h("small", "minor", m.id),
          ],
        },
        { head: "Host", look: "m minor", cell: (m) => m.host },
        {
          head: "Partitions",
          look: "wrap",
          cell: (m) =>
            Object.keys(m.partitions).length === 0
              ? muted("none")
              : Object.entries(m.partitions).map(([topic, all]) =>
                  h("div", {}, link("topics", topic), " ", muted(all.join(", "))),
                ),
        },
        {
          head: "Actions",
          look: "s do",
          cell: (m) => about.writes && button("Evict", () => evict(g, m), "small", `Evict ${m.clientId}`),
        },
      ],
    },
    g.members,
  );

/** @param {Group} g @param {Member} m */
const evict = (g, m) =>
  dialog({
    title: `Evict ${m.clientId}?`,
    confirm: "Evict",
    content: h(
      "p",
      {},
      "The member is removed as if its session had timed out, and its partitions are reassigned. A running client rejoins on its next heartbeat.",
    ),
    run: () => post("group/evict", { group: g.name }, { member: m.id }).then(() => `Evicted ${m.clientId}.`),
  });

/** @param {Group} g */
const deleteGroup = (g) =>
  dialog({
    title: `Delete ${g.name}?`,
    confirm: "Delete group",
    danger: true,
    content: h(
      "p",
      {},
      "This permanently deletes the group's committed offsets. Consumers that join later start according to auto.offset.reset.",
    ),
    async run() {
      await remove("group", { group: g.name });
      location.hash = href("groups");
      return `Deleted group ${g.name}.`;
    },
  });
