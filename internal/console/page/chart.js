// Lag over time.

import { h, muted, svg } from "./dom.js";
import { duration, number } from "./format.js";

/** @typedef {[millis: number, lag: number][]} Samples */

/** The minimum scale of a chart in a list, so that a normal small lag does not look like a problem. */
const smallLag = 50;

/** @param {Samples} samples @param {number} top */
function area(samples, top) {
  const [from, to] = [samples[0][0], samples[samples.length - 1][0]];
  const points = samples
    .map(([at, lag]) => `${(((at - from) / (to - from)) * 100).toFixed(2)},${(100 - (lag / top) * 100).toFixed(2)}`)
    .join(" ");
  return [svg("polygon", { points: `0,100 ${points} 100,100` }), svg("polyline", { points })];
}

/** @param {Samples} samples */
const most = (samples) => Math.max(...samples.map(([, lag]) => lag));

/** @param {Samples} samples @param {string} look @param {number} top @param {import("./dom.js").Child} [behind] */
const plot = (samples, look, top, behind) =>
  svg(
    "svg",
    {
      class: look,
      viewBox: "0 0 100 100",
      preserveAspectRatio: "none",
      role: "img",
      "aria-label": `Lag went from ${number(samples[0][1])} to ${number(samples[samples.length - 1][1])}`,
    },
    behind,
    area(samples, top),
  );

/** A small line for a list. @param {Samples} samples */
export const trend = (samples = []) =>
  samples.length > 1 && most(samples) > 0 && plot(samples, "trend", Math.max(most(samples), smallLag));

/** @param {Samples} samples @param {number} lag The lag now. */
export function lagChart(samples = [], lag) {
  if (samples.length < 2)
    return h(
      "div",
      "chart empty",
      muted("Lag is sampled while the console is open. The first samples appear within seconds."),
    );
  /** @type {Samples} */
  const all = lag < 0 ? samples : [...samples.slice(0, -1), [samples[samples.length - 1][0], lag]];
  const unit = 10 ** Math.floor(Math.log10(Math.max(2, most(all)) / 2));
  const top = Math.ceil(Math.max(2, most(all)) / 2 / unit) * 2 * unit;
  return h(
    "div",
    "chart",
    h(
      "div",
      { class: "scale", "aria-hidden": "true" },
      [top, top / 2, 0].map((n) => h("span", {}, number(n))),
    ),
    plot(all, "plot", top, svg("path", { d: "M0 0H100M0 50H100M0 100H100" })),
    h("div", "times", h("span", {}, `${duration(all[all.length - 1][0] - all[0][0])} ago`), h("span", {}, "now")),
  );
}
