// What all walks need: a browser, pages that fail on any script error, and checks of how a page looks.

import assert from "node:assert/strict";
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import axe from "axe-core";
import { chromium } from "playwright-core";

/** @typedef {import("playwright-core").Page} Page */
/** @typedef {import("playwright-core").BrowserContextOptions} Options */
/** @typedef {(open: (address: string, options?: Options) => Promise<Page>) => Promise<void>} Walk */

/** @param {string} name */
export const env = (name) => process.env[name] ?? "";
export const [shop, small, readOnly, markup] = ["SHOP", "SMALL", "READ_ONLY", "MARKUP"].map(env);

/** How long anything may take on a loaded machine. */
const patienceMillis = Number(env("KBROKER_PATIENCE_MILLIS")) || 60_000;

/** The browser takes this name for this machine. */
export const strangersName = "stranger.example.com";

export const launch = () =>
  chromium.launch({
    executablePath: env("KBROKER_CHROMIUM"),
    args: [
      `--host-resolver-rules=MAP ${strangersName} 127.0.0.1`,
      "--no-proxy-server",
      "--disable-gpu",
      "--disable-quic",
      "--no-first-run",
      "--disable-background-networking",
      "--disable-component-update",
      "--disable-sync",
      "--font-render-hinting=none",
      "--disable-lcd-text",
    ],
  });

/** @param {import("playwright-core").Browser} browser @param {string} name @param {Walk} walk */
export async function run(browser, name, walk) {
  /** @type {Page[]} */
  const pages = [];
  /** @type {string[]} */
  const faults = [];
  try {
    await walk(async (address, options) => {
      const context = await browser.newContext({
        viewport: { width: 1280, height: 760 },
        timezoneId: "Europe/Berlin",
        permissions: ["clipboard-read", "clipboard-write"],
        ...options,
      });
      context.setDefaultTimeout(patienceMillis);
      const page = await context.newPage();
      pages.push(page);
      page.on("pageerror", (error) => faults.push(String(error.stack)));
      page.on(
        "console",
        (m) => m.type() === "error" && !m.text().startsWith("Failed to load resource") && faults.push(m.text()),
      );
      page.on(
        "request",
        (r) => new URL(r.url()).origin === new URL(address).origin || faults.push(`asked for ${r.url()}`),
      );
      await page.goto(address);
      return page;
    });
    assert.deepEqual(faults, []);
  } catch (problem) {
    const last = pages.at(-1);
    if (last && !last.isClosed()) {
      console.log(faults, last.url(), (await last.locator("body").innerText()).replaceAll(/\s+/g, " ").slice(0, 2000));
      await picture(last, `failed-${name.replaceAll(/\W+/g, "-")}`);
    }
    throw problem;
  } finally {
    for (const page of pages) await page.context().close();
  }
}

/** Makes something happen outside of the browser. @param {string} what */
export const stage = async (what) => (await fetch(`${env("STAGE")}/${what}`)).json();

/** Calls a broker as a test would. @param {string} address @param {unknown} body */
export async function post(address, body) {
  const answer = await fetch(address, {
    method: "POST",
    body: JSON.stringify(body),
    headers: { "Content-Type": "application/json" },
  });
  assert.ok(answer.ok, await answer.text());
}

/** @param {string} name @param {object[]} records */
export async function createTopic(name, records, broker = env("EVENTS")) {
  await post(`${broker}/v1/topics`, { name });
  if (records.length > 0) await post(`${broker}/v1/topics/${name}/records`, records);
}

/** @param {string} what @param {() => Promise<unknown>} holds */
export async function until(what, holds) {
  for (const began = Date.now(); !(await holds()); await new Promise((again) => setTimeout(again, 50))) {
    assert.ok(Date.now() - began < patienceMillis, `timed out waiting until ${what}`);
  }
}

/** @param {Page} page @param {string | RegExp} text @param {string} within */
export const sees = (page, text, within = "body") =>
  page.locator(within).getByText(text).filter({ visible: true }).first().waitFor();

/** Presses a button, in the dialog if one is open. @param {Page} page @param {string} name */
export async function press(page, name) {
  const within = (await page.locator("dialog[open]").count()) ? page.getByRole("dialog") : page;
  await within.getByRole("button", { name, exact: true }).click();
}

/** @param {Page} page @param {Record<string, string>} fields */
export async function fill(page, fields) {
  for (const [label, text] of Object.entries(fields))
    await page.getByRole("dialog").getByLabel(label, { exact: true }).fill(text);
}

/** Returns the controls of a dialog that can't be seen, and its texts that are clipped. @param {Element} dialog */
function hiddenParts(dialog) {
  const frame = dialog.getBoundingClientRect();
  /** @param {DOMRect} box @param {DOMRect} outer */
  const sticksOut = (box, outer) => box.left < outer.left - 1 || box.right > outer.right + 1;
  /** @param {Element} e */
  function isHidden(e) {
    const box = e.getBoundingClientRect();
    if (sticksOut(box, frame)) return true;
    if (e.matches("input, select, textarea")) return box.width < 12 || box.height < 12;
    const text = new Range();
    text.selectNodeContents(e);
    return [...text.getClientRects()].some((line) => sticksOut(line, box));
  }
  return [...dialog.querySelectorAll("input, select, textarea, button, label, legend, h2, p, small, .notice")]
    .filter((e) => e.checkVisibility() && isHidden(e))
    .map((e) => e.outerHTML.slice(0, 120));
}

/** Checks the open dialog on a laptop and on a phone. @param {Page} page */
export async function inspectDialog(page) {
  const [dialog, size] = [page.locator("dialog[open]"), page.viewportSize()];
  const title = await dialog.getAttribute("aria-label");
  for (const width of [1280, 360]) {
    await page.setViewportSize({ width, height: 760 });
    assert.deepEqual(await dialog.evaluate(hiddenParts), [], `hidden parts of ${title} at ${width} px`);
    if (env("KBROKER_PICTURES_ALL"))
      await picture(
        page,
        `${(await dialog.getAttribute("role")) ?? "dialog"}-${title?.replaceAll(/\W+/g, "-")}-${width}`,
      );
  }
  if (size) await page.setViewportSize(size);
}

/**
 * Inspects and confirms the dialog, and waits until it has done its work. Closes its warnings, and returns them.
 * @param {Page} page @param {string} name
 */
export async function confirm(page, name) {
  await inspectDialog(page);
  await page.getByRole("dialog").getByRole("button", { name, exact: true }).click();
  await page.getByRole("dialog").waitFor({ state: "detached" });
  const report = page.getByRole("alertdialog");
  const warnings = await report.locator(".notice").allInnerTexts();
  if (warnings.length > 0) {
    await inspectDialog(page);
    await report.getByRole("button", { name: "Close" }).click();
  }
  return warnings.join("\n");
}

/** @param {Page} page @param {string} name */
export const follow = (page, name) => page.getByRole("link", { name, exact: true }).first().click();

/** Opens the dialog for a record of a stalled group. @param {Page} page @param {number} offset */
export const resumeAfter = (page, offset) =>
  page
    .locator(".stall tr", { has: page.getByRole("link", { name: String(offset), exact: true }) })
    .getByText("Resume after this record")
    .click();

/** Waits until the elements have these texts. @param {Page} page @param {string} selector @param {string[]} want */
export async function shows(page, selector, want) {
  const texts = () => page.locator(selector).allTextContents();
  await until(selector, async () => isDeepStrictEqual(await texts(), want)).catch(async () =>
    assert.deepEqual(await texts(), want, selector),
  );
}

/** @param {Page} page @param {string} text */
export const search = (page, text) => page.getByRole("searchbox", { name: "Search values" }).fill(text);

/** @param {Page} page @param {string} token The field's name or value, as JSON. @param {string} choice */
export async function choose(page, token, choice) {
  await press(page, token);
  await press(page, choice);
}

/** @param {Page} page */
export async function download(page) {
  const [file] = await Promise.all([page.waitForEvent("download"), follow(page, "Download")]);
  const lines = readFileSync(await file.path(), "utf8").trimEnd();
  return lines.split("\n").map((line) => JSON.parse(line));
}

/** @param {Page} page @param {string} name */
export async function picture(page, name) {
  mkdirSync(env("KBROKER_PICTURES"), { recursive: true });
  await page.mouse.move(0, 0);
  if (!name.startsWith("failed")) await page.locator("#toast").evaluate((e) => e.replaceChildren());
  await page.screenshot({ path: join(env("KBROKER_PICTURES"), `${name}.png`) });
}

/** @param {Page} page @param {string} name */
async function checkWithAxe(page, name) {
  if (!(await page.evaluate("Boolean(window.axe)"))) await page.evaluate(axe.source);
  /** @type {import("axe-core").AxeResults} */
  const { violations } = await page.evaluate(
    // later rows are like the first ones
    `axe.run({ exclude: ["tbody tr:nth-child(n+9)"] }, { resultTypes: ["violations"], preload: false })`,
  );
  assert.deepEqual(
    violations.map((v) => `${name}: ${v.id}: ${v.nodes[0].html.slice(0, 200)} ${v.nodes[0].failureSummary}`),
    [],
  );
}

/**
 * Checks that nothing is wider than the window, and what is shown with axe.
 * @param {Page} page @param {string} name
 */
export async function inspect(page, name, withAxe = true) {
  if (withAxe) await checkWithAxe(page, name);
  const tooWide = await page.evaluate(() =>
    [document.documentElement, ...document.querySelectorAll("dialog, .panel")]
      .filter((e) => e.scrollWidth > e.clientWidth)
      .map((e) => e.tagName),
  );
  assert.deepEqual(tooWide, [], `${name} scrolls sideways`);
  if (!env("KBROKER_PICTURES_ALL")) return;
  await picture(page, `all-${name}`);
}
