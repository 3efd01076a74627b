// A field for the name of a subject, which suggests subjects and looks up the one that is entered.

import { get } from "./api.js";
import { h, patch } from "./dom.js";
import { input, suggest } from "./forms.js";

/** @typedef {import("./schemas.js").Subject} Subject */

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
