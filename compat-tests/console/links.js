// A broker mirrors another one and is promoted, all from the console.

import { confirm, env, follow, inspect, post, press, sees } from "./browser.js";

/** @type {import("./browser.js").Walk} */
export async function aMoveByALink(open) {
  const [source, here] = [env("SOURCE"), env("COPY")];
  await post(`${source}/v1/topics/parcels/records`, { value: "before the link" });
  const page = await open(`${here}/#/brokers`);
  await follow(page, "New cluster link");
  await sees(page, "There are no cluster links");
  await press(page, "New cluster link");
  await page.getByLabel("Name").fill("a move");
  await page.getByLabel("Source", { exact: true }).fill(env("SOURCE_ADDRESS"));
  await page.getByLabel("Forward writes").check();
  await press(page, "Create link");
  await sees(page, "is not a valid link name", "dialog");
  await inspect(page, "new-link");
  await page.getByLabel("Name").fill("move");
  await confirm(page, "Create link");
  await sees(page, "Following", "tbody");

  await press(page, "Edit");
  await page.getByLabel("Rate").fill("fast");
  await press(page, "Save");
  await sees(page, "must be a size", "dialog");
  await page.getByLabel("Rate").fill("10MiB");
  await confirm(page, "Save");
  const { settings } = await (await fetch(`${here}/follow/move`)).json();
  if (settings.bytesPerSecond !== 10 << 20) throw new Error(`the link has ${JSON.stringify(settings)}`);

  await press(page, "Pause");
  await confirm(page, "Pause");
  await sees(page, "Paused", "tbody");
  await post(`${source}/v1/topics/parcels/records`, { value: "while it was paused" });
  await page.locator("tbody td:nth-child(4)", { hasText: /^1$/ }).waitFor();
  await follow(page, "Links");
  await inspect(page, "links");
  await page.setViewportSize({ width: 320, height: 640 });
  await inspect(page, "links-phone", false);
  await page.setViewportSize({ width: 1280, height: 760 });
  await press(page, "Promote");
  await press(page, "Promote");
  await sees(page, "resume it first", "dialog");
  await press(page, "Cancel");

  await press(page, "Resume");
  await confirm(page, "Resume");
  await press(page, "Promote");
  await confirm(page, "Promote");
  await sees(page, "Promoted", "tbody");
  await press(page, "Stop");
  await confirm(page, "Stop");
  await sees(page, "There are no cluster links");
  await page.goto(`${here}/#/topics/parcels`);
  await sees(page, "while it was paused");
  await page.locator("#views").getByText("Links").waitFor({ state: "detached" });
}
