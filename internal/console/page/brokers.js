// The cluster: its brokers, their disks, and unhealthy partitions.

import { get, reason } from "./api.js";
import { badge, facts, h, muted, notice, patch } from "./dom.js";
import { bytes, count, number, words } from "./format.js";
import { notLoaded, replicaBadges, table } from "./lists.js";
import { about, href, loadNotice, problemNotice } from "./page.js";

/**
 * @typedef {{id: number, controllerOnly?: boolean, rack?: string, state: string, role: string, version?: string,
 *   endpoints: string[], leaders: number, replicas: number}} Node
 */
/**
 * @typedef {{topic: string, partition: number, leader: number, replicas: number[], isr: number[] | null,
 *   underMinIsr: boolean, offline: boolean}} UnhealthyPartition
 */
/**
 * @typedef {{clusterId: string, healthy: boolean, problems: string[], warnings?: string[], nodes: Node[],
 *   troubledPartitions: UnhealthyPartition[], troubledPartitionsLeftOut: number,
 *   partitions: {total: number, underReplicated: number, offline: number}}} Status
 */
/**
 * @typedef {{broker: number, path: string, bytes: number, total: number, free: number, partitions: number, problem?:
 *   string}} Disk
 */

/** @param {import("./page.js").Page} page */
export function show(page) {
  const summary = h("div", "summary");
  const cluster = h("div", "stack");
  const disks = h("div", "card");
  const actions = about.follows && about.writes && h("a", { class: "button", href: href("links") }, "New cluster link");
  page.show({ title: "Brokers", beside: summary, actions }, cluster, h("section", {}, h("h2", {}, "Disks"), disks));
  page.load([], async (signal) => {
    /** @type {Status} */
    const s = await get("cluster", {}, signal);
    patch(
      summary,
      s.healthy ? badge("Healthy", "good") : badge("Unhealthy", "bad"),
      facts(
        [
          ["Partitions", number(s.partitions.total)],
          ["Under-replicated", number(s.partitions.underReplicated)],
          ["Offline", number(s.partitions.offline)],
          ["Cluster", s.clusterId],
        ],
        "inline",
      ),
    );
    patch(
      cluster,
      problemNotice(s.problems),
      s.warnings?.map((text) => notice(reason(text), "warn")),
      h(
        "div",
        { class: "card", "data-key": "nodes" },
        table(
          page,
          {
            label: "Brokers",
            key: (n) => String(n.id),
            empty: "No broker is registered.",
            columns: [
              {
                head: "Node",
                look: "wrap",
                cell: (n) => [
                  h("span", "name", `${n.controllerOnly ? "Controller" : "Broker"} ${n.id}`),
                  n.rack && badge(n.rack),
                  h(
                    "small",
                    {},
                    (n.id === about.node && !n.endpoints.length ? about.addresses : n.endpoints).join(", "),
                  ),
                ],
              },
              {
                head: "State",
                look: "s",
                cell: (n) =>
                  badge(words(n.state), n.state === "active" ? "good" : n.state === "draining" ? "warn" : "bad"),
              },
              {
                head: "Quorum",
                look: "m minor",
                cell: (n) => (n.role === "controller" ? badge("Controller", "info") : muted(words(n.role))),
              },
              { head: "Version", look: "m minor", cell: (n) => muted(n.version) },
              { head: "Leaders", look: "num s", cell: (n) => number(n.leaders) },
              { head: "Replicas", look: "num s minor", cell: (n) => number(n.replicas) },
            ],
          },
          s.nodes,
        ),
      ),
      s.troubledPartitions.length > 0 &&
        h(
          "section",
          {},
          h("h2", {}, "Unhealthy partitions"),
          h(
            "div",
            "card",
            table(
              page,
              {
                label: "Unhealthy partitions",
                key: (p) => `${p.topic} ${p.partition}`,
                open: (p) => href("topics", p.topic, { tab: "partitions" }),
                empty: "",
                columns: [
                  {
                    head: "Partition",
                    look: "wrap",
                    cell: (p) => [`${p.topic} `, h("span", "partition", `P${p.partition}`)],
                  },
                  {
                    head: "Problem",
                    look: "wrap",
                    cell: (p) =>
                      p.offline
                        ? badge("No leader", "bad")
                        : p.underMinIsr
                          ? badge("Below min ISR", "bad")
                          : badge("Under-replicated", "warn"),
                  },
                  { head: "Replicas", look: "wrap minor", cell: (p) => replicaBadges(p.replicas, p.isr) },
                ],
              },
              s.troubledPartitions,
            ),
            s.troubledPartitionsLeftOut > 0 &&
              h("div", "foot", `and ${count(s.troubledPartitionsLeftOut, "more partition")}`),
          ),
        ),
    );
  });
  page.load(
    [],
    async (signal) => {
      /** @type {import("./api.js").List<Disk>} */
      const found = await get("disks", {}, signal);
      patch(
        disks,
        found.problems?.map((text) => loadNotice(reason(text))),
        table(
          page,
          {
            label: "Disks",
            key: (d) => `${d.broker} ${d.path}`,
            empty: found.problems ? notLoaded : "No broker has reported its log directories.",
            columns: [
              {
                head: "Directory",
                look: "wrap",
                cell: (d) => [
                  h("span", "name", `Broker ${d.broker}`),
                  d.problem && badge("Failed", "bad"),
                  h("small", {}, d.path, d.problem && `: ${d.problem}`),
                ],
              },
              { head: "Partitions", look: "num s minor", cell: (d) => number(d.partitions) },
              { head: "Logs", look: "num s", cell: (d) => bytes(d.bytes) },
              {
                head: "Disk usage",
                look: "l wrap room",
                cell: (d) =>
                  d.total > 0 && [
                    h("progress", {
                      max: d.total,
                      value: d.total - d.free,
                      class: d.free < d.total / 10 && "low",
                      "aria-label": "Used",
                    }),
                    h("small", {}, `${bytes(d.free)} free of ${bytes(d.total)}`),
                  ],
              },
            ],
          },
          found.rows,
        ),
      );
    },
    5000,
  );
}
