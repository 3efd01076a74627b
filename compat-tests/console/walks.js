// Runs the walks of the scripts that the arguments name, in one browser. browser_test.go starts the brokers, and this.

import { env, launch, run } from "./browser.js";

const scripts = await Promise.all(process.argv.slice(2).map((name) => import(`./${name}.js`)));
const browser = await launch();
try {
  for (const [name, walk] of scripts.flatMap(Object.entries)) {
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
