// The test environment "kbroker/jest": Node's, with the broker's report in each failed test. Only an environment
// learns from Jest that a test has failed.
import { jestReports, type Report } from "./runners";

interface Environment {
  global: { [jestReports]?: Report[] };
}

interface TestEvent {
  name: string;
  test?: { errors: unknown[] };
}

// Jest depends on that package, but strict package managers expose it only to Jest's own modules.
const from = ["jest", "jest-cli", "jest-config"].reduce((path, name) => {
  try {
    return require.resolve(`${name}/package.json`, { paths: [path] });
  } catch {
    return path;
  }
}, process.cwd());
const nodeEnvironment = require.resolve("jest-environment-node", { paths: [from, __dirname] });
const NodeEnvironment: new (...args: unknown[]) => Environment = require(nodeEnvironment).TestEnvironment;

export default class KbrokerEnvironment extends NodeEnvironment {
  async handleTestEvent({ name, test }: TestEvent): Promise<void> {
    if (name === "test_start") this.global[jestReports] = [];
    if (name !== "test_fn_failure" && name !== "hook_failure") return;
    for (const report of this.global[jestReports]?.splice(0) ?? []) {
      const note = `kbroker:\n${await report()}`;
      test?.errors.push(Object.assign(new Error(note), { stack: note }));
    }
  }
}
