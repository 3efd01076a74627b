// Walks through the console in one browser. browser_test.go starts the brokers, and this.

import { env, launch, run, shop } from "./browser.js";
import * as day from "./day.js";
import * as finding from "./finding.js";
import * as held from "./held.js";
import * as links from "./links.js";
import * as looks from "./looks.js";
import * as scale from "./scale.js";
import * as strangers from "./strangers.js";
import * as work from "./work.js";

await fetch(`${shop}/ui/api/about`); // from now on the console follows the lag, and sees that billing stands still
const browser = await launch();
try {
  // The day comes last: it ends the standstill that the others show.
  const walks = { ...scale, ...work, ...finding, ...links, ...strangers, ...looks, ...held, ...day };
  for (const [name, walk] of Object.entries(walks)) {
    if (!new RegExp(env("KBROKER_WALK")).test(name)) continue;
    const began = Date.now();
    try {
      await run(browser, name, walk);
      console.log(`ok      ${name} (${Date.now() - began} ms)`);
    } catch (problem) {
      console.log(`FAILED  ${name}\n`, problem);
      process.exitCode = 1;
    }
  }
} finally {
  await browser.close();
}
