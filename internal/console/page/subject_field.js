// A field for the name of a subject, which suggests subjects and looks up the one that is entered.

import { call, get } from "./api.js";
import { h, patch } from "./dom.js";
import { input, select, suggest } from "./forms.js";
import { versionsOf } from "./subject.js";

/** @typedef {import("./schemas.js").Subject} Subject */

/** A menu of a subject's versions. */
export function versionMenu() {
  const control = select([["latest", "Latest"]]);
  /** @param {string[]} versions @param {string} chosen */
  function offer(versions, chosen) {
    const options = [...new Set(["latest", ...versions, chosen])];
    patch(
      control,
      options.map((value) => h("option", { value }, value === "latest" ? "Latest" : value)),
    );
    control.value = chosen;
  }
  return {
    control,
    /** @param {string} version */
    choose: (version) => offer([], version),
    /**
     * Offers a subject's versions, and keeps the choice.
     * @param {Subject | undefined} found @param {AbortSignal} signal
     */
    async load(found, signal) {
      /** @type {number[]} */
      const all = found ? await call("GET", versionsOf(found.subject), undefined, { signal }) : [];
      offer(all.toReversed().map(String), control.value);
    },
  };
}

/**
 * @param {string} name
 * @param {(found: Subject | undefined, signal: AbortSignal) => unknown} show Called with the latest lookup's result.
 */
export function subjectField(name, show) {
  const control = input(name);
  const suggestions = suggest(control);
  let request = new AbortController();
  /** @type {Promise<unknown>} */
  let lookup = Promise.resolve();
  function lookUp() {
    request.abort();
    const { signal } = (request = new AbortController());
    const q = control.value.trim();
    lookup = get("subjects", { q }, signal).then((/** @type {{rows: Subject[]}} */ { rows }) => {
      const options = rows.map((s) => h("option", { value: s.subject }));
      patch(suggestions, options);
      return show(
        rows.find((s) => s.subject === q),
        signal,
      );
    });
    lookup.catch(() => {}); // settled reports it
  }
  control.addEventListener("input", lookUp);
  return { control, suggestions, lookUp, settled: () => lookup };
}
