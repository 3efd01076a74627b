// Formatting of numbers and times. A value of -1 means unknown.

/** @param {number} n */
export const number = (n) => (n < 0 ? "–" : String(n).replace(/\B(?=(\d{3})+$)/g, ","));

/** @param {number} n @param {string} noun */
export const count = (n, noun) => `${number(n)} ${noun}${n === 1 ? "" : "s"}`;

/** @param {number} n */
export function bytes(n) {
  if (n < 1024) return n < 0 ? "–" : `${n} B`;
  const power = Math.min(6, Math.floor(Math.log2(n) / 10));
  const size = n / 1024 ** power;
  return `${size.toFixed(size < 100 ? 1 : 0)} ${"KMGTPE"[power - 1]}iB`;
}

/** @param {number} millis */
export function duration(millis) {
  if (millis < 1) return `${Math.round(millis * 1000)} µs`;
  if (millis < 1000) return `${Number(millis.toFixed(millis < 10 ? 1 : 0))} ms`;
  if (millis < 90e3) return `${Number((millis / 1e3).toFixed(millis < 10e3 ? 1 : 0))} s`;
  if (millis < 3600e3) return `${Math.round(millis / 60e3)} min`;
  if (millis < 48 * 3600e3) return `${Number((millis / 3600e3).toFixed(1))} h`;
  return `${Number((millis / 86400e3).toFixed(1))} days`;
}

/** The local date and time, as 2026-01-31 12:00:00.000. @param {number} millis */
export function moment(millis) {
  const local = new Date(millis - new Date(millis).getTimezoneOffset() * 60e3);
  if (millis < 0 || !(local.getUTCFullYear() < 10000)) return millis < 0 ? "none" : String(millis);
  return local.toISOString().slice(0, 23).replace("T", " ");
}

/** Only the time for today; otherwise the date and time, without milliseconds. @param {number} millis */
export function time(millis) {
  const whole = moment(millis);
  return whole.startsWith(moment(Date.now()).slice(0, 11)) ? whole.slice(11) : whole.slice(0, 19);
}

/** Converts SOME_NAME or SomeName to "Some name". @param {string} name */
export function words(name) {
  const text = name
    .replace(/([a-z])([A-Z])/g, "$1 $2")
    .replaceAll("_", " ")
    .toLowerCase();
  return text.charAt(0).toUpperCase() + text.slice(1);
}
