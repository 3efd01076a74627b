// Cluster links: the lag of each mirror, the state of each group, and the commands of `kbroker follow`.

import { call, reason } from "./api.js";
import { badge, button, h, muted, notice, patch } from "./dom.js";
import { count, duration, number, words } from "./format.js";
import { dialog, field, input } from "./forms.js";
import { pagedTable, searchField } from "./lists.js";
import { about, href } from "./page.js";

/**
 * @typedef {{name: string, state: string, partitions: number, recordsBehind?: number, secondsBehind?: number,
 *   trouble?: string, note?: string}} Mirror
 */
/**
 * @typedef {{name: string, from: string[], state: string, forward?: boolean, writable?: boolean, healthy: boolean,
 *   parts: Record<string, string> | null, topics: Mirror[], notCopied?: Record<string, string>,
 *   usersWithoutPassword?: string, groups?: Group[], accepted?: string[], notes?: string[], aclWarning?: string,
 *   settings: Settings}} Link
 */
/** @typedef {{name: string, state: string, detail?: string}} Group */
/**
 * @typedef {{topics?: string[], exclude?: string[], bytesPerSecond?: number, interval: string, noGroups?: boolean,
 *   noAcls?: boolean}} Settings
 */

const pageRows = 50;
/** Badge styles of the normal group states. Other states need attention. @type {Record<string, "good" | "warn">} */
const groupLooks = { synced: "good", moved: "good", behind: "warn", waiting: "warn", "not checked": "warn" };
/** A promotion must finish before the page's request times out. */
const promotionWait = "30s";

/** @param {string} name */
const path = (name) => `follow/${encodeURIComponent(name)}`;

/** @param {import("./page.js").Page} page */
export function show(page) {
  const all = h("div", "stack");
  page.show(
    { title: "Links", actions: about.writes && button("New cluster link", start, "primary") },
    h("div", "filters", searchField(page, "Search topics and groups")),
    all,
  );
  /** @type {Link[] | undefined} */
  let links;
  const paint = () =>
    links &&
    patch(
      all,
      links.length === 0 &&
        h("div", "card empty", "There are no cluster links. A link mirrors the topics of another Kafka cluster."),
      links.map((link) => section(page, link)),
    );
  page.load([], async (signal) => {
    links = await call("GET", "follow", undefined, { signal });
    paint();
  });
  // Each status request makes the broker query the source cluster, so searching and paging reuse the last response.
  addEventListener("hashchange", paint, { signal: page.signal });
  page.watch(["q"], paint);
}

/** What the status says about the link as a whole. @param {Link} link */
const remarks = (link) => [
  ...Object.entries(link.parts ?? {}).flatMap(([part, text]) => (text === "ok" ? [] : `${words(part)}: ${text}`)),
  ...(link.aclWarning ? [link.aclWarning] : []),
  ...(link.notes ?? []).map((note) => `Note: ${note}`),
  ...(link.usersWithoutPassword ? [`These users need a password on this cluster: ${link.usersWithoutPassword}`] : []),
  ...(link.accepted ?? []).map((difference) => `Promoted despite this difference from the source: ${difference}`),
];

/**
 * Sends a command, and adds what the resulting status reports to the warnings.
 * @param {string[]} warnings @param {string} method @param {string} to @param {object} [body]
 */
async function command(warnings, method, to, body) {
  /** @type {Link} */
  const link = await call(method, to, body);
  const details = [
    ...Object.entries(link.notCopied ?? {}).map(([name, why]) => `Topic ${name} is not copied: ${why}`),
    ...link.topics.flatMap((t) => (t.trouble || t.note ? `Topic ${t.name}: ${t.trouble || t.note}` : [])),
    ...(link.groups ?? []).flatMap((g) => (g.detail ? `Group ${g.name}: ${g.detail}` : [])),
  ];
  warnings.push(...remarks(link), ...details.slice(0, pageRows));
  if (details.length > pageRows) warnings.push(`The link's page has ${count(details.length - pageRows, "more note")}.`);
}

/** @param {import("./page.js").Page} page @param {Link} link */
function section(page, link) {
  const notCopied = Object.entries(link.notCopied ?? {}).map(
    ([name, trouble]) => /** @type {Mirror} */ ({ name, state: "not copied", partitions: -1, trouble }),
  );
  const wanted = page.get("q").trim().toLowerCase();
  const rows = [...notCopied, ...link.topics]
    .filter((t) => t.name.toLowerCase().includes(wanted))
    .toSorted((a, b) => Number(!a.trouble) - Number(!b.trouble));
  const groups = (link.groups ?? [])
    .filter((g) => g.name.toLowerCase().includes(wanted))
    .toSorted((a, b) => Number(a.state in groupLooks) - Number(b.state in groupLooks));
  return h(
    "section",
    { class: "stack", "data-key": link.name, "aria-label": `Link ${link.name}` },
    h(
      "div",
      "head",
      h(
        "div",
        "title",
        h("h2", {}, link.name),
        h(
          "div",
          "summary",
          link.state !== "running"
            ? badge(words(link.state), "warn")
            : link.healthy
              ? badge("Healthy", "good")
              : badge("Unhealthy", "bad"),
          link.forward && badge("Forwards writes"),
          link.writable && badge("Writable"),
          muted(`from ${link.from.join(", ")}`),
        ),
      ),
      about.writes && link.state !== "ending" && h("div", "actions", commands(link)),
    ),
    h(
      "div",
      "stack",
      remarks(link).map((text) => notice(text, "warn")),
    ),
    card(page, topicTable(link), rows, `skip.${link.name}`),
    groups.length > 0 && card(page, groupTable(link), groups, `groups.${link.name}`),
  );
}

/**
 * @template T @param {import("./page.js").Page} page @param {import("./lists.js").Table<T>} table @param {T[]} rows
 * @param {string} param The URL parameter with the index of the first row.
 */
function card(page, table, rows, param) {
  const requested = Number(page.get(param));
  const skip = requested > 0 && requested < rows.length ? Math.floor(requested) : 0;
  const list = { rows: rows.slice(skip, skip + pageRows), total: rows.length, skip };
  return h("div", "card", pagedTable(page, table, list, param));
}

/** @param {Link} link @returns {import("./lists.js").Table<Mirror>} */
const topicTable = (link) => ({
  label: `Topics of ${link.name}`,
  key: (t) => t.name,
  open: (t) => href("topics", t.name),
  empty: "No topics.",
  columns: [
    {
      head: "Topic",
      look: "wrap",
      cell: (t) => [h("span", "name", t.name), (t.trouble || t.note) && h("small", {}, reason(t.trouble || t.note))],
    },
    {
      head: "State",
      look: "s",
      cell: (t) =>
        badge(words(t.state), t.trouble ? "bad" : t.state === "following" || t.state === "promoted" ? "good" : "warn"),
    },
    { head: "Partitions", look: "num s minor", cell: (t) => number(t.partitions) },
    { head: "Records behind", look: "num m", cell: (t) => number(t.recordsBehind ?? -1) },
    {
      head: "Time behind",
      look: "num s minor",
      cell: (t) => (t.secondsBehind ? duration(t.secondsBehind * 1000) : "–"),
    },
  ],
});

/** @param {Link} link @returns {import("./lists.js").Table<Group>} */
const groupTable = (link) => ({
  label: `Groups of ${link.name}`,
  key: (g) => g.name,
  open: (g) => href("groups", g.name),
  empty: "No groups.",
  columns: [
    {
      head: "Group",
      look: "wrap",
      cell: (g) => [h("span", "name", g.name), g.detail && h("small", {}, reason(g.detail))],
    },
    { head: "State", look: "s", cell: (g) => badge(words(g.state), groupLooks[g.state] ?? "bad") },
  ],
});

/** @param {Link} link */
function commands(link) {
  const mirrors = link.topics.filter((t) => t.state !== "promoted");
  /** @param {string} label @param {string} action @param {string} effect @param {string} done */
  const simple = (label, action, effect, done) =>
    button(label, () =>
      dialog({
        title: `${label} ${link.name}`,
        content: h("p", {}, effect),
        confirm: label,
        run: (warnings) => command(warnings, "POST", `${path(link.name)}/${action}`).then(() => done),
      }),
    );
  return [
    button("Edit", () => edit(link)),
    link.state !== "paused" &&
      simple("Pause", "pause", "Mirroring stops, and forwarded produce requests wait.", "The link is paused."),
    (link.state === "paused" || mirrors.some((t) => t.state === "stopped" || t.state === "unverified")) &&
      simple("Resume", "resume", "Mirroring continues. Stopped and unverified topics are retried.", "Link resumed."),
    link.state !== "paused" &&
      !link.healthy &&
      link.topics.every((t) => t.name === "_schemas" && t.state === "promoted") &&
      simple(
        "Resume",
        "resume",
        "The link starts over. It mirrors all selected topics, and copies all groups again.",
        "Link resumed.",
      ),
    link.topics.some((t) => t.state === "promoted" && t.trouble) &&
      simple(
        "Recover",
        "recover",
        "Records that were produced to the source after the promotion are copied to this cluster, " +
          "where they get new offsets.",
        "Late records recovered.",
      ),
    mirrors.length > 0 && button("Promote", () => promote(link, mirrors.length)),
    button("Stop", () => stop(link)),
  ];
}

const checkbox = (checked = false) => Object.assign(h("input", { type: "checkbox" }), { checked });

function start() {
  const name = input("", { required: true, maxlength: 64 });
  const from = input("", { required: true, placeholder: "kafka-1:9092" });
  const topics = input("", { placeholder: "orders.*" });
  const since = input("", { placeholder: "1h" });
  const [shadow, forward] = [checkbox(), checkbox()];
  dialog({
    title: "New cluster link",
    content: [
      field("Name", name),
      field("Source", from, "For TLS or SASL, use kbroker follow start with --from-config."),
      field("Topics", topics, "A regular expression that must match the whole topic name. Leave empty for all topics."),
      field("Since", since, "Skip records older than this duration. Leave empty for all records."),
      h("label", "check", shadow, "Topics only: no groups, ACLs or quotas"),
      h("label", "check", forward, "Forward writes to the source"),
    ],
    confirm: "Create link",
    run: async (warnings) => {
      await command(warnings, "PUT", path(name.value.trim()), {
        from: [from.value.trim()],
        topics: [topics.value.trim()].filter(Boolean),
        since: since.value.trim(),
        noGroups: shadow.checked,
        noAcls: shadow.checked,
        forward: forward.checked,
      });
      return "Link created.";
    },
  });
}

/** @param {string} text */
const lines = (text) => text.split("\n").map((line) => line.trim());

/** Reads NAME=VALUE lines. A line that ends with a backslash continues on the next. @param {string} text */
function parseProperties(text) {
  const entries = lines(text.replace(/\\\r?\n\s*/g, "")).filter((line) => line && !/^[#!]/.test(line));
  return Object.fromEntries(
    entries.map((line, n) => {
      const at = line.indexOf("=");
      if (at < 1) throw new Error(`client property ${n + 1} is not NAME=VALUE`);
      return [line.slice(0, at).trim(), line.slice(at + 1).trim()];
    }),
  );
}

/** Sends only the settings that were changed. @param {Link} link */
function edit(link) {
  const { settings } = link;
  /** @param {string[]} items */
  const area = (items = []) =>
    Object.assign(h("textarea", { rows: 2, spellcheck: "false" }), { value: items.join("\n") });
  const from = input(link.from.join(","), { required: true });
  const [topics, exclude, properties] = [area(settings.topics), area(settings.exclude), area()];
  const rate = input(settings.bytesPerSecond ?? "", { placeholder: "50MiB" });
  const interval = input(settings.interval);
  const [groups, acls] = [checkbox(!settings.noGroups), checkbox(!settings.noAcls)];
  const forward = checkbox(link.forward);
  const read = () => ({
    from: [from.value.trim()],
    topics: lines(topics.value),
    exclude: lines(exclude.value),
    properties: parseProperties(properties.value),
    rate: rate.value.trim(),
    interval: interval.value.trim(),
    noGroups: !groups.checked,
    noAcls: !acls.checked,
    forward: forward.checked,
  });
  const before = new Map(Object.entries(read()).map(([name, value]) => [name, JSON.stringify(value)]));
  dialog({
    title: `Edit ${link.name}`,
    wide: true,
    content: [
      field("Source", from),
      field(
        "Client properties",
        properties,
        "One NAME=VALUE per line. These replace all current properties. Leave empty to keep the current ones.",
      ),
      field("Topics", topics, "One regular expression per line. Leave empty for all topics."),
      field("Excluded topics", exclude),
      h("div", "row", field("Rate", rate, "Bytes per second. Empty means no limit."), field("Sync interval", interval)),
      h("label", "check", groups, "Copy group offsets"),
      h("label", "check", acls, "Copy ACLs and quotas"),
      h("label", "check", forward, "Forward writes to the source"),
    ],
    confirm: "Save",
    run: async (warnings) => {
      const changed = Object.entries(read()).filter(([name, value]) => JSON.stringify(value) !== before.get(name));
      if (changed.length === 0) return "Nothing was changed.";
      await command(warnings, "PATCH", path(link.name), Object.fromEntries(changed));
      return "Link updated.";
    },
  });
}

/** @param {Link} link @param {number} topics */
function promote(link, topics) {
  const [force, acceptLoss] = [checkbox(), checkbox()];
  const waiting = h("div", { role: "status" });
  dialog({
    title: `Promote ${link.name}`,
    content: [
      h(
        "p",
        {},
        `This makes ${count(topics, "topic")} writable, once no producer writes to the source and the mirrors have `,
        "caught up. Records written here afterwards are not copied back to the source.",
      ),
      h(
        "label",
        "check",
        force,
        "Force: promote without waiting for an unavailable source, even if records are missing",
      ),
      h(
        "label",
        "check",
        acceptLoss,
        "Promote even if topics, configs, groups, ACLs or schemas differ from the source",
      ),
      waiting,
    ],
    confirm: "Promote",
    danger: true,
    run: async (warnings) => {
      patch(
        waiting,
        notice("Waiting for writes to the source to stop. Closing this dialog does not cancel the promotion.", ""),
      );
      const request = { wait: promotionWait, force: force.checked, acceptLoss: acceptLoss.checked };
      await command(warnings, "POST", `${path(link.name)}/promote`, request).finally(() => patch(waiting));
      return "The topics accept writes now.";
    },
  });
}

/** What each field of the response to Stop means. @type {Record<string, string>} */
const stopFindings = {
  notCompared: "These topics had not been promoted, and may be missing records",
  missing: "Left behind",
  late: "Not recovered",
  lateProblem: "The source could not be checked, so any records that it got after the promotion are missing here",
  offsetsProblem: "The groups' last offsets could not be copied, so consumers may repeat records",
  activeGroups: "These groups still have members at the source, whose further progress is not copied",
};

/** @param {Link} link */
function stop(link) {
  const acceptLoss = checkbox();
  dialog({
    title: `Stop ${link.name}`,
    content: [
      h(
        "p",
        {},
        "This removes the link. Its topics keep their records and accept writes. ",
        "Topics that were not promoted may be missing records.",
      ),
      h("label", "check", acceptLoss, "Stop even if records are only at the source, or if the source can't be checked"),
    ],
    confirm: "Stop",
    danger: true,
    run: async (warnings) => {
      const stopped = await call("DELETE", path(link.name), { acceptLoss: acceptLoss.checked });
      for (const [name, found] of Object.entries(stopped))
        warnings.push(`${stopFindings[name] ?? words(name)}: ${[found].flat().join("; ")}`);
      return "Link removed. Its topics accept writes.";
    },
  });
}
