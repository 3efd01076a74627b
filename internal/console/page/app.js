// The frame of the console: routing, the broker's features, its connection state, and keyboard shortcuts.

import { get, isUnavailable, reason } from "./api.js";
import { badge, button, byId, find, h, icon, patch } from "./dom.js";
import { about, health, initialResponses, href, loadNotice, Page, painted, refresh } from "./page.js";
import * as topics from "./topics.js";

/** @typedef {() => Promise<{show: (page: Page) => void}>} Module */
/** @type {{id: import("./dom.js").Icon, label: string, all: Module, one?: Module, needs?: keyof typeof about}[]} */
const views = [
  { id: "topics", label: "Topics", all: async () => topics, one: () => import("./topic.js") },
  { id: "groups", label: "Groups", all: () => import("./groups.js"), one: () => import("./group.js") },
  { id: "clients", label: "Clients", all: () => import("./clients.js"), needs: "clients" },
  { id: "requests", label: "Requests", all: () => import("./requests.js"), needs: "tests" },
  {
    id: "schemas",
    label: "Schemas",
    all: () => import("./schemas.js"),
    one: () => import("./subject.js"),
    needs: "schemas",
  },
  { id: "brokers", label: "Brokers", all: () => import("./brokers.js") },
  { id: "links", label: "Links", all: () => import("./links.js"), needs: "links" },
  { id: "access", label: "Access", all: () => import("./access.js"), needs: "security" },
  { id: "tests", label: "Tests", all: () => import("./tests.js"), needs: "tests" },
];

/** Polling intervals: while the broker is up, while it is down, and in a hidden tab. */
const pollMillis = { up: 3000, down: 500, hidden: 30_000 };
const healthPollMillis = 5000;

/** @type {Page | undefined} */
let page;
let down = false;
/** The number of consecutive failed polls. The first shows no warning, because a broker reset can cause it. */
let failures = 0;
let pollTimer = 0;

/** @param {string} text */
function decoded(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

async function route() {
  const [, id, encoded, query] = /^#?\/?([^/?]*)(?:\/([^?]*))?\??(.*)$/.exec(location.hash) ?? [];
  const view = views.find((v) => v.id === id) ?? views[0];
  const name = encoded === undefined || view.id !== id ? undefined : decoded(encoded);
  const params = new URLSearchParams(query);
  if (page?.view === view.id && page.name === name && page.get("tab") === (params.get("tab") ?? "")) {
    page.changed(params);
    return;
  }
  const before = page;
  before?.end();
  const current = (page = new Page(byId("view"), view.id, name, params));
  const { scrolled = 0, row = "" } = history.state ?? {};
  paintFrame();
  const module = await ((name !== undefined && view.one) || view.all)();
  if (current !== page) return;
  module.show(current);
  delete initialResponses.topics; // it would be stale for a later view
  const tab = before?.view === view.id && before.name === name && find(".tabs [aria-current]");
  if (before && !find(".panel")) (tab || find("h1"))?.focus({ preventScroll: true });
  await current.settled();
  if (current !== page) return;
  if (scrolled || !find(".panel pre .match")) scrollTo(0, scrolled); // a panel scrolls to its match
  if (row && document.activeElement?.matches("h1, body"))
    find(`tbody .open[href="${CSS.escape(row)}"]`)?.focus({ preventScroll: true });
}

/** Saves the scroll position and the focused row in the history entry, for the Back button and for a reload. */
function savePosition() {
  history.replaceState({ scrolled: scrollY, row: document.activeElement?.getAttribute("href") }, "");
}

function paintFrame() {
  const unhealthy = health.problems.length > 0;
  const tone = down || unhealthy ? "bad" : health.known ? "" : "unknown";
  patch(
    byId("views"),
    views
      .filter((v) => !v.needs || about[v.needs])
      .map((v) =>
        h(
          "a",
          { "data-key": v.id, href: href(v.id), "aria-current": v.id === page?.view && "page" },
          icon(v.id),
          v.label,
        ),
      ),
  );
  patch(
    byId("about"),
    h(
      "div",
      {},
      about.session && [
        h("div", {}, h("span", `dot ${tone}`), `Broker ${about.node}`, about.user && ` · ${about.user}`),
        unhealthy &&
          h(
            "div",
            "version",
            h("a", { href: href("brokers"), title: health.problems.join("\n") }, "Cluster unhealthy"),
          ),
        h("div", "version", `Version ${about.version}`, !about.writes && badge("read only")),
      ],
    ),
    button(icon("theme"), switchTheme, "plain", "Toggle dark mode"),
  );
  for (const path of document.querySelectorAll("footer [data-needs]")) {
    const feature = /** @type {keyof typeof about} */ (path.getAttribute("data-needs"));
    path.toggleAttribute("hidden", !about[feature]);
  }
}

/** Polls separately from pollBroker, because the response waits for the other brokers. */
async function pollHealth() {
  if (!document.hidden) {
    const before = String(health.damaged);
    try {
      Object.assign(health, await get("health"), { known: true });
    } catch {
      health.known = false; // pollBroker shows why
    }
    paintFrame();
    if (before !== String(health.damaged)) refresh();
  }
  setTimeout(pollHealth, healthPollMillis);
}

async function pollBroker() {
  clearTimeout(pollTimer);
  const before = { ...about, down };
  try {
    Object.assign(about, await get("about", {}, AbortSignal.timeout(10_000)));
    [down, failures] = [false, 0];
    patch(byId("offline"));
  } catch (problem) {
    down = true;
    const text = "The broker is not responding. Showing the last known state until it is back.";
    if (++failures > 1) patch(byId("offline"), loadNotice(isUnavailable(problem) ? text : reason(problem)));
  }
  clearTimeout(pollTimer);
  pollTimer = setTimeout(pollBroker, pollMillis[document.hidden ? "hidden" : down ? "down" : "up"]);
  if (before.version && before.version !== about.version && !find("dialog[open]")) location.reload();
  paintFrame();
  if ((about.session && before.writes !== about.writes) || !page) {
    // Rebuild the view, because it depends on the caller's permissions.
    page?.end();
    page = undefined;
    await route();
  } else if (!down && (before.down || before.session !== about.session)) {
    refresh();
  }
}

/**
 * Global shortcuts: / searches, the arrows move through a list, Escape goes back a step.
 * @param {KeyboardEvent} event
 */
function pressKey(event) {
  const target = /** @type {HTMLElement} */ (event.target);
  if (event.ctrlKey || event.metaKey || event.altKey || event.isComposing || find("dialog[open]")) return;
  const typing = target.matches("input:not([type=checkbox]), textarea, select");
  const searching = target.matches("input[type=search]");
  const search = /** @type {HTMLInputElement | null} */ (find(".search input"));
  if (event.key === "/" && !typing && search) {
    search.focus();
    search.select();
  } else if (event.key === "Escape") {
    if (searching && /** @type {HTMLInputElement} */ (target).value) return; // the browser empties the field
    const close = find(".panel .close");
    const up = page?.up;
    if (typing) target.blur();
    else if (close) close.click();
    else if (up) location.hash = up;
  } else if ((event.key === "ArrowDown" || event.key === "ArrowUp") && (searching || !typing)) {
    if (!move(target, event.key === "ArrowDown" ? 1 : -1, search)) return;
  } else {
    return;
  }
  event.preventDefault();
}

/** @param {HTMLElement} from @param {number} step @param {HTMLElement | null} search @returns Whether focus moved. */
function move(from, step, search) {
  if (from.closest(".panel, pre")) return false; // the arrow keys scroll these elements
  const rows = /** @type {HTMLElement[]} */ ([...document.querySelectorAll("tbody .open")]);
  const at = rows.findIndex((row) => row.closest("tr")?.contains(from));
  const next = at === 0 && step < 0 ? search : rows[at + step];
  next?.focus();
  return Boolean(next);
}

const systemIsDark = matchMedia("(prefers-color-scheme: dark)");

function switchTheme() {
  const style = document.documentElement.style;
  const dark = style.colorScheme ? style.colorScheme === "dark" : systemIsDark.matches;
  style.colorScheme = dark !== systemIsDark.matches ? "" : dark ? "light" : "dark";
  try {
    localStorage.setItem("kbroker.theme", style.colorScheme);
  } catch {
    /* the choice then lasts until the next reload */
  }
}

try {
  document.documentElement.style.colorScheme = localStorage.getItem("kbroker.theme") ?? "";
} catch {
  /* storage is disabled for this site */
}
history.scrollRestoration = "manual";
addEventListener("hashchange", route);
addEventListener("click", ({ target }) => target instanceof Element && target.closest("a") && savePosition(), true);
addEventListener("beforeunload", savePosition);
document.addEventListener("visibilitychange", () => document.hidden || pollBroker().then(refresh));
addEventListener("keydown", pressKey);
if (about.session) {
  route();
  await painted();
}
await pollBroker();
pollHealth();
// The other views are fetched now, so that they open immediately, even while the broker is down.
setTimeout(() => Promise.allSettled(views.flatMap((v) => [v.all(), v.one?.()])), 200);
