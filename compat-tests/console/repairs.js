// The pages of groups whose members are real clients. repairs_test.go checks what those clients process.

import { confirm, env, inspect, press, resumeAfter, sees, shows } from "./browser.js";

/** @typedef {import("./browser.js").Walk} Walk */

const broker = env("EVENTS");

/** @type {Walk} */
export async function aTransactionHoldsTheOffsets(open) {
  const page = await open(`${broker}/#/groups/held`);
  await sees(page, "An open transaction holds the group's offsets in held-0");
  await sees(page, /^exited, open for/, ".held");
  await sees(page, "No progress");
  await shows(page, ".stall button:not(.jump button)", []);
  await inspect(page, "held-offsets");
  await press(page, "Reset offsets");
  await sees(page, "unchanged", "dialog");
  await press(page, "Reset offsets");
  await sees(page, "Nothing was changed: an open transaction has held the group's offsets", "dialog");
  await inspect(page, "held-offsets-reset", false);
}

/** @type {Walk} */
export async function theUserJumpsToTheRecordThatTheLogNames(open) {
  const page = await open(`${broker}/#/groups/poisoned`);
  await sees(page, "No progress");
  await page.getByRole("spinbutton", { name: "Offset" }).fill("465");
  await press(page, "Go");
  await sees(page, "bad", ".stall tbody tr:first-child");
  const isAutomatic = env("COMMITS") === "auto";
  if (isAutomatic) await sees(page, "A restart also skips 34 later records", ".stall tbody tr:first-child");
  await inspect(page, `jump-${env("COMMITS")}`);
  await resumeAfter(page, 465);
  await sees(page, isAutomatic ? "replays 34" : "skips 466", "dialog");
  await inspect(page, `resume-${env("COMMITS")}`, false);
  await confirm(page, "Resume");
}
