// A broker follows another one and takes over, all from the page.

import { confirm, env, follow, inspect, post, press, sees } from "./browser.js";

/** @type {import("./browser.js").Walk} */
export async function aMoveByALink(open) {
  const [source, here] = [env("SOURCE"), env("COPY")];
  await post(`${source}/v1/topics/parcels/records`, { value: "before the link" });
  const page = await open(`${here}/#/brokers`);
  await follow(page, "New cluster link");
  await sees(page, "There is no link");
  await press(page, "Follow a Kafka");
  await page.getByLabel("Name").fill("a move");
  await page.getByLabel("Source", { exact: true }).fill(env("SOURCE_ADDRESS"));
  await page.getByLabel("Forward writes").check();
  await press(page, "Follow");
  await sees(page, "can't be a link's name", "dialog");
  await inspect(page, "new-link");
  await page.getByLabel("Name").fill("move");
  await confirm(page, "Follow");
  await sees(page, "Following", "tbody");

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
  await sees(page, "There is no link");
  await page.goto(`${here}/#/topics/parcels`);
  await sees(page, "while it was paused");
  await page.locator("#views").getByText("Links").waitFor({ state: "detached" });
}
