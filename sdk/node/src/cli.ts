#!/usr/bin/env node
// The command `kbroker`: runs the binary that was installed with this package.
import { spawn } from "node:child_process";
import { constants } from "node:os";
import { packedBinary, platformPackage } from "./program";

function fail(message: string): never {
  console.error(`kbroker: ${message}`);
  process.exit(1);
}

const path = packedBinary() ?? fail(`binary not found. Install the optional package ${platformPackage}.`);
const child = spawn(path, process.argv.slice(2), { stdio: "inherit" });
if (process.platform === "win32") {
  // The console sends these events to the broker too, and child.kill would end it without a shutdown. So only wait.
  for (const signal of ["SIGINT", "SIGBREAK", "SIGHUP"] as const) process.on(signal, () => {});
} else {
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.on(signal, () => child.kill(signal));
}
child.on("error", (error) => fail(`failed to run ${path}: ${error.message}`));
child.on("exit", (code, signal) => {
  // A shell abandons its loop or script only if its command dies of SIGINT, so do that if the binary has.
  if (signal === "SIGINT") process.removeAllListeners(signal).kill(process.pid, signal);
  process.exit(signal ? 128 + constants.signals[signal] : code);
});
