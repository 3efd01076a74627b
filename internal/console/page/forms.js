// Dialogs and their fields. A dialog describes an action before it runs.

import { Failure, reason } from "./api.js";
import { button, byId, find, h, notice, patch } from "./dom.js";
import { refresh } from "./page.js";

/** @typedef {import("./dom.js").Child} Child */

const toastMillis = 6000;
let toastTimer = 0;
let ids = 0;

/** Shows a brief notification. @param {Child} text */
export function toast(text) {
  patch(byId("toast"), h("div", {}, text));
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => patch(byId("toast")), toastMillis);
}

/** @param {string} text */
export async function copy(text) {
  try {
    await navigator.clipboard.writeText(text);
  } catch {
    // Browsers provide the Clipboard API only for HTTPS and localhost.
    const focused = /** @type {HTMLElement | null} */ (document.activeElement);
    const area = h("textarea", "unseen", text);
    (find("dialog[open]") ?? document.body).append(area);
    area.select();
    const copied = document.execCommand("copy");
    area.remove();
    focused?.focus();
    if (!copied) return toast("The browser does not allow this page to use the clipboard.");
  }
  toast("Copied.");
}

/** @param {string} label @param {HTMLElement} control @param {Child} [hint] */
export function field(label, control, hint) {
  control.id = `field-${++ids}`;
  if (hint) control.setAttribute("aria-describedby", `${control.id}-hint`);
  return h(
    "div",
    "field",
    h("label", { for: control.id }, label),
    control,
    hint && h("small", { id: `${control.id}-hint` }, hint),
  );
}

/** @param {string | number} value @param {import("./dom.js").Attributes} attributes */
export const input = (value = "", attributes = {}) =>
  h("input", { value, autocomplete: "off", spellcheck: "false", autocapitalize: "off", ...attributes });

/**
 * @param {[value: string, label: string][]} options
 * @param {string} chosen
 * @param {string} [name] For screen readers.
 */
export const select = (options, chosen = "", name) =>
  h(
    "select",
    { "aria-label": name },
    options.map(([value, label]) => h("option", { value, selected: value === chosen }, label)),
  );

/**
 * Adds suggestions to a field, and returns the element to insert next to it.
 * @param {HTMLElement} control
 * @param {Promise<string[]>} [all]
 */
export function suggest(control, all) {
  const list = h("datalist", { id: `list-${++ids}` });
  control.setAttribute("list", list.id);
  all?.then(
    (values) =>
      patch(
        list,
        values.map((value) => h("option", { value })),
      ),
    () => {
      /* the field works without suggestions */
    },
  );
  return list;
}

const mayHaveRun = "The action may have taken effect, so check before you try again.";

/** @param {string} title @param {Child} message @param {string[]} warnings */
function report(title, message, warnings) {
  const notices = warnings.map((text) => notice(reason(text), "warn"));
  const box = h("dialog", { class: "wide", role: "alertdialog", "aria-label": title });
  const close = button("Close", () => box.close(), "primary");
  const content = h("div", "stack", h("p", {}, message), notices);
  box.append(h("form", {}, h("h2", {}, title), content, h("div", "actions", close)));
  box.onclose = () => box.remove();
  document.body.append(box);
  box.showModal();
}

/**
 * @param {object} of
 * @param {string} of.title
 * @param {Child} of.content
 * @param {string} of.confirm The label of the confirm button.
 * @param {(warnings: string[]) => Promise<Child>} of.run Runs the action and returns a message. It may add warnings,
 *   which are shown until the user closes them. On error, the dialog stays open.
 * @param {string} [of.lost] What to say if the action's response is lost.
 * @param {() => unknown} [of.changed] Called initially, and whenever a field changes.
 * @param {boolean} [of.danger] Marks the action as irreversible.
 * @param {boolean} [of.wide]
 */
export function dialog({ title, content, confirm, run, lost = mayHaveRun, changed, danger, wide }) {
  const problem = h("div", { role: "alert" });
  const submit = h("button", danger ? "danger" : "primary", confirm);
  const cancel = button("Cancel", () => box.close());
  const form = h(
    "form",
    {},
    h("h2", {}, title),
    h("div", "stack", content),
    problem,
    h("div", "actions", cancel, submit),
  );
  const box = h("dialog", { class: wide && "wide", "aria-label": title }, form);
  form.oninput = () => changed?.();
  form.onkeydown = (event) => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) form.requestSubmit();
  };
  form.onsubmit = async (event) => {
    event.preventDefault();
    if (submit.ariaDisabled) return; // a double click must not run it twice
    submit.ariaDisabled = "true";
    patch(problem);
    try {
      /** @type {string[]} */
      const warnings = [];
      const message = await run(warnings);
      box.close();
      if (warnings.length > 0) report(title, message, warnings);
      else toast(message);
      refresh();
    } catch (why) {
      patch(problem, notice(why instanceof Failure && why.lost ? `No response has arrived. ${lost}` : reason(why)));
      problem.scrollIntoView({ block: "nearest" });
    }
    submit.ariaDisabled = null;
  };
  const left = () => box.close();
  addEventListener("hashchange", left);
  box.onclose = () => {
    removeEventListener("hashchange", left);
    box.remove();
  };
  document.body.append(box);
  changed?.();
  box.showModal();
  if (!find("input, select, textarea", form)) (danger ? cancel : submit).focus();
}
