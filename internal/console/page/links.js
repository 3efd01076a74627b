// Links to other clusters: how far each copy is, and the commands of `kbroker follow`.

import { call, reason } from "./api.js";
import { badge, button, h, muted, notice, patch } from "./dom.js";
import { count, duration, number, words } from "./format.js";
import { dialog, field, input } from "./forms.js";
import { pagedTable, searchField } from "./lists.js";
import { about, href } from "./page.js";

/**
 * @typedef {{name: string, state: string, partitions: number, recordsBehind?: number, secondsBehind?: number,
 *   trouble?: string, note?: string}} Copy
 */
/**
 * @typedef {{name: string, from: string[], state: string, forward?: boolean, writable?: boolean, healthy: boolean,
 *   parts: Record<string, string> | null, topics: Copy[], notCopied?: Record<string, string>,
 *   usersWithoutPassword?: string}} Link
 */

const pageRows = 50;
/** A promotion has to end before the page gives up its call. */
const promotionWait = "30s";

/** @param {string} name */
const path = (name) => `follow/${encodeURIComponent(name)}`;

/** @param {import("./page.js").Page} page */
export function show(page) {
  const all = h("div", "stack");
  page.show(
    { title: "Links", actions: about.writes && button("Follow a Kafka", start, "primary") },
    h("div", "filters", searchField(page, "Search topics")),
    all,
  );
  /** @type {Link[] | undefined} */
  let links;
  const paint = () =>
    links &&
    patch(
      all,
      links.length === 0 && h("div", "card empty", "There is no link. A link keeps a living copy of another Kafka."),
      links.map((link) => section(page, link)),
    );
  page.load([], async (signal) => {
    links = await call("GET", "follow", undefined, { signal });
    paint();
  });
  // A status asks the source, so searching and paging work with the last one.
  addEventListener("hashchange", paint, { signal: page.signal });
  page.watch(["q"], paint);
}

/** @param {import("./page.js").Page} page @param {Link} link */
function section(page, link) {
  const notCopied = Object.entries(link.notCopied ?? {}).map(
    ([name, trouble]) => /** @type {Copy} */ ({ name, state: "not copied", partitions: -1, trouble }),
  );
  const wanted = page.get("q").trim().toLowerCase();
  const rows = [...notCopied, ...link.topics]
    .filter((t) => t.name.toLowerCase().includes(wanted))
    .toSorted((a, b) => Number(!a.trouble) - Number(!b.trouble));
  const param = `skip.${link.name}`;
  const asked = Number(page.get(param));
  const skip = asked > 0 && asked < rows.length ? Math.floor(asked) : 0;
  const problems = Object.entries(link.parts ?? {})
    .filter(([, text]) => text !== "ok")
    .map(([part, text]) => `${words(part)}: ${text}`);
  if (link.usersWithoutPassword) problems.push(`These users need a password here: ${link.usersWithoutPassword}`);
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
              : badge("In trouble", "bad"),
          link.forward && badge("Forwards writes"),
          link.writable && badge("Writable"),
          muted(`from ${link.from.join(", ")}`),
        ),
      ),
      about.writes && link.state !== "ending" && h("div", "actions", commands(link)),
    ),
    h(
      "div",
      "card",
      pagedTable(
        page,
        copies(link),
        { rows: rows.slice(skip, skip + pageRows), total: rows.length, skip, problems },
        param,
      ),
    ),
  );
}

/** @param {Link} link @returns {import("./lists.js").Table<Copy>} */
const copies = (link) => ({
  label: `Topics of ${link.name}`,
  key: (t) => t.name,
  open: (t) => href("topics", t.name),
  empty: "No topic.",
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

/** @param {Link} link */
function commands(link) {
  const copied = link.topics.filter((t) => t.state !== "promoted");
  /** @param {string} label @param {string} what @param {string} effect @param {string} done */
  const simple = (label, what, effect, done) =>
    button(label, () =>
      dialog({
        title: `${label} ${link.name}`,
        content: h("p", {}, effect),
        confirm: label,
        run: () => call("POST", `${path(link.name)}/${what}`).then(() => done),
      }),
    );
  return [
    link.state !== "paused" &&
      simple("Pause", "pause", "Nothing is copied, and forwarded producers wait.", "The link is paused."),
    (link.state === "paused" || copied.some((t) => t.state === "stopped")) &&
      simple("Resume", "resume", "The copies go on. Stopped topics are tried again.", "The link goes on."),
    copied.length > 0 && button("Promote", () => promote(link, copied.length)),
    button("Stop", () => stop(link)),
  ];
}

function start() {
  const name = input("", { required: true, maxlength: 64 });
  const from = input("", { required: true, placeholder: "kafka-1:9092" });
  const topics = input("", { placeholder: "orders.*" });
  const since = input("", { placeholder: "1h" });
  const [shadow, forward] = [h("input", { type: "checkbox" }), h("input", { type: "checkbox" })];
  dialog({
    title: "Follow a Kafka",
    content: [
      field("Name", name),
      field("Source", from, "For TLS or a login, use kbroker follow start with --from-config."),
      field("Topics", topics, "A regular expression for whole names. Empty for all topics."),
      field("Since", since, "How old the first records may be. Empty for all records."),
      h("label", "check", shadow, "Only topics: no groups, rights and quotas"),
      h("label", "check", forward, "Forward writes to the source"),
    ],
    confirm: "Follow",
    run: async () => {
      await call("PUT", path(name.value.trim()), {
        from: [from.value.trim()],
        topics: [topics.value.trim()].filter(Boolean),
        since: since.value.trim(),
        noGroups: shadow.checked,
        noRights: shadow.checked,
        forward: forward.checked,
      });
      return "The link is made.";
    },
  });
}

/** @param {Link} link @param {number} topics */
function promote(link, topics) {
  const force = h("input", { type: "checkbox" });
  const waiting = h("div", { role: "status" });
  dialog({
    title: `Promote ${link.name}`,
    content: [
      h(
        "p",
        {},
        `This makes ${count(topics, "topic")} this cluster's own, once nobody writes at the source and the copies `,
        "have everything. What is written here afterwards doesn't flow back.",
      ),
      h("label", "check", force, "The source is gone: take what is here, also if records lack"),
      waiting,
    ],
    confirm: "Promote",
    danger: true,
    run: async () => {
      patch(waiting, notice("Waiting until the source is quiet. Closing this doesn't end the promotion.", ""));
      await call("POST", `${path(link.name)}/promote`, { wait: promotionWait, force: force.checked }).finally(() =>
        patch(waiting),
      );
      return "The topics take writes now.";
    },
  });
}

/** @param {Link} link */
function stop(link) {
  dialog({
    title: `Stop ${link.name}`,
    content: h("p", {}, "The link ends without asking the source. Its topics keep what they have, and take writes."),
    confirm: "Stop",
    danger: true,
    run: () => call("DELETE", path(link.name)).then(() => "The link has ended."),
  });
}
