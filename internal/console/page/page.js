// A Page is one view while it is shown. All navigation state is in the URL fragment.

import { isUnavailable, reason, withQuery } from "./api.js";
import { byId, h, notice, patch, printable } from "./dom.js";

/** @typedef {import("./api.js").Query} Query */
/** @typedef {import("./dom.js").Child} Child */

/** The responses that were inlined in the page, by call. The broker omits those that are slow. */
export const initialResponses = JSON.parse(byId("answers")?.textContent || "{}");

/** The approximate time that a busy machine takes to render a frame. */
const frameMillis = 50;

/** Resolves when the browser has painted the current content. A hidden tab does not paint. */
export const painted = async () =>
  document.hidden || new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve, frameMillis)));

/** The broker's description of itself and of the caller. */
export const about = {
  version: "",
  node: 0,
  session: "",
  user: "",
  addresses: [""],
  writes: false,
  tests: false,
  schemas: false,
  security: false,
  admin: false,
  follows: false,
  links: false,
  clients: false,
  restricted: false,
};
Object.assign(about, initialResponses.about);

/** Says that a list is empty, without telling whether ACLs hide anything. @param {string} things */
export const noneYet = (things) =>
  about.restricted ? `There are no ${things} that ${about.user} may see.` : `There are no ${things} yet.`;

/** The cluster's problems and its damaged topics, as of the last poll. */
export const health = { known: false, problems: /** @type {string[]} */ ([]), damaged: /** @type {string[]} */ ([]) };

/** Capitalizes a remedy, unless it starts with a command. @param {string} remedy */
const sentence = (remedy) => (remedy.startsWith("kbroker") ? remedy : reason(remedy));

/** Problems of the cluster status, each with its remedy on a line of its own. @param {string[]} problems */
export const problemNotice = (problems) =>
  problems.length > 0 &&
  notice(
    problems.map((text) => {
      const [cause, remedy] = text.split(". To resolve this: ");
      return h("p", {}, h("strong", {}, `${reason(cause)}.`), remedy && [h("br"), sentence(remedy)]);
    }),
  );

/**
 * Says that a load has failed, entirely or in part. While the page has such a notice, its feed doesn't show as live.
 * @param {string} text @param {"warn" | "bad"} tone
 */
export const loadNotice = (text, tone = "warn") => h("div", `notice ${tone} load-problem`, text);

/** The URL of a view, or of an item in it. @param {string} view @param {string} [name] @param {Query} query */
export const href = (view, name, query = {}) =>
  withQuery(`#/${view}${name === undefined ? "" : `/${encodeURIComponent(name)}`}`, query);

/** @param {string} view @param {string} name @param {Query} query @param {Child} label */
export const link = (view, name, query = {}, label = name) => h("a", { href: href(view, name, query) }, label);

/** Refreshes the view after a change. */
export const refresh = () => dispatchEvent(new Event("refresh"));

export class Page {
  #end = new AbortController();
  /** @type {(() => void)[]} */ #listeners = [];
  /** @type {Set<Promise<unknown>>} */ #pending = new Set();
  /** @type {Map<unknown, string>} */ #problems = new Map();
  /** @type {Set<unknown>} The owners whose last attempt has failed. */ #failed = new Set();
  #alert = h("div", { role: "alert" });
  /** The URL that the Escape key navigates to. */
  up = "";
  /** Multiplies the refresh interval for views that are expensive for the broker. */
  refreshFactor = 1;
  signal = this.#end.signal;

  /** @param {HTMLElement} root @param {string} view @param {string | undefined} name @param {URLSearchParams} params */
  constructor(root, view, name, params) {
    this.root = root;
    this.view = view;
    this.name = name;
    this.params = params;
  }

  /** @param {string} name */
  get(name) {
    return this.params.get(name) ?? "";
  }

  /** The values of a repeated parameter. @param {string} name */
  all(name) {
    return this.params.getAll(name).filter(Boolean);
  }

  /** @param {string[]} names @returns {Query} */
  pick(...names) {
    return Object.fromEntries(names.map((name) => [name, this.all(name)]));
  }

  /** Returns this page's URL with changed parameters. @param {Query} changes */
  with(changes) {
    return href(this.view, this.name, { ...this.pick(...this.params.keys()), ...changes });
  }

  /** Changes parameters, without adding a browser history entry. @param {Query} changes */
  set(changes) {
    if (this.signal.aborted) return;
    const to = this.with(changes);
    history.replaceState(history.state, "", location.origin + location.pathname + to);
    this.changed(new URLSearchParams(to.split("?")[1]));
  }

  /** @param {URLSearchParams} params */
  changed(params) {
    this.params = params;
    for (const listener of this.#listeners) listener();
  }

  /**
   * Calls listener now, and when one of these parameters changes.
   * @param {string[]} names
   * @param {() => unknown} listener
   */
  watch(names, listener) {
    /** @type {string | undefined} */
    let last;
    const look = () => {
      const now = JSON.stringify(this.pick(...names));
      if (now === last) return;
      last = now;
      listener();
    };
    this.#listeners.push(look);
    look();
  }

  /**
   * Shows the view's frame.
   * @param {{title: string, parent?: string, beside?: Child, actions?: Child}} head @param {Child[]} content
   */
  show({ title, parent, beside, actions }, ...content) {
    document.title = `${printable(title)} · kbroker`;
    if (parent) this.up = href(this.view);
    this.root.replaceChildren(
      h(
        "div",
        "head",
        h(
          "div",
          "title",
          parent && h("a", { class: "parent", href: this.up }, parent),
          h("h1", { tabindex: -1 }, title),
          beside,
        ),
        h("div", "actions", actions),
      ),
      this.#alert,
      h("div", "stack", ...content),
    );
  }

  /**
   * Runs work. If it fails, shows the error until a later attempt with the same owner succeeds.
   * @param {unknown} owner @param {AbortSignal} signal @param {() => Promise<unknown>} work
   */
  async attempt(owner, signal, work) {
    const running = work();
    this.#pending.add(running);
    try {
      await running;
      this.#problems.delete(owner);
      this.#failed.delete(owner);
    } catch (problem) {
      if (!signal.aborted) this.#fail(owner, problem);
    }
    this.#pending.delete(running);
    patch(
      this.#alert,
      [...new Set(this.#problems.values())].map((text) => loadNotice(text, "bad")),
    );
  }

  /** @param {unknown} owner @param {unknown} problem */
  #fail(owner, problem) {
    // A reset makes the broker unavailable for a moment, and the frame reports a broker that is down.
    const reportsUnavailable = this.#failed.has(owner) && !byId("offline").hasChildNodes();
    this.#failed.add(owner);
    if (!isUnavailable(problem) || reportsUnavailable) this.#problems.set(owner, reason(problem));
  }

  /** Resolves when nothing is being loaded. */
  settled() {
    return Promise.allSettled(this.#pending);
  }

  /**
   * Calls work now, when one of the parameters changes, on refresh(), and periodically while the page is visible.
   * The signal is aborted when a later call supersedes this one.
   * @param {string[]} names @param {(signal: AbortSignal) => Promise<unknown>} work
   */
  load(names, work, everyMillis = 2000) {
    let current = new AbortController();
    let timer = 0;
    const run = async () => {
      current.abort();
      clearTimeout(timer);
      if (this.signal.aborted) return;
      const { signal } = (current = new AbortController());
      await this.attempt(work, signal, () => work(signal));
      if (!signal.aborted) timer = setTimeout(() => document.hidden || run(), everyMillis * this.refreshFactor);
    };
    this.watch(names, run);
    addEventListener("refresh", run, { signal: this.signal });
    this.signal.addEventListener("abort", run);
  }

  end() {
    this.#end.abort();
  }
}
