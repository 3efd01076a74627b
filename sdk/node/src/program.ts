// kbroker as a child process. It exits when its standard input closes, as it does if this process dies.
import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import type { Socket } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Security } from "./types";

export interface Program {
  bootstrap: string;
  url: string;
  security?: Security;
  /** The topics that the broker doesn't create again by itself after a reset. */
  topics: object[];
  /** Whether the broker has only its initial data. */
  pristine: boolean;
  stop(): Promise<void>;
}

/** The line that kbroker prints when it is ready. */
interface Greeting {
  bootstrap: string;
  url: string;
  security?: Security;
  topics?: object[];
  used?: boolean;
  error?: string;
}

const file = process.platform === "win32" ? "kbroker.exe" : "kbroker";

export const platformPackage = `@kbroker/${process.platform}-${process.arch}`;

/** The binary that was installed with this package. */
export function packedBinary(): string | undefined {
  const built = join(__dirname, "..", "bin", file);
  if (existsSync(built)) return built;
  try {
    return join(require.resolve(`${platformPackage}/package.json`), "..", "bin", file);
  } catch {
    return undefined;
  }
}

export async function startProgram(flags: string[]): Promise<Program> {
  const path = process.env.KBROKER_BIN || packedBinary() || file;
  const child = spawn(path, ["for-tests", ...flags], { stdio: ["pipe", "pipe", "inherit"], windowsHide: true });
  const ended = new Promise<void>((resolve) => child.once("exit", () => resolve()));
  const stop = (): Promise<void> => {
    child.ref();
    child.stdin.destroy();
    return ended;
  };
  const line = await new Promise<string>((resolve, reject) => {
    createInterface(child.stdout).once("line", resolve);
    child.once("close", () => resolve(""));
    child.once("error", (cause) => {
      const remedy = `Install the optional package ${platformPackage}, or set KBROKER_BIN.`;
      reject(new Error(`failed to run ${path}: ${cause.message}. ${remedy}`, { cause }));
    });
  });
  child.stdout.destroy();
  const greeting: Greeting = line.startsWith("{")
    ? JSON.parse(line)
    : { error: "it printed no addresses, so it may not be kbroker or may be too old" };
  if (greeting.error) {
    await stop();
    throw new Error(`${path} failed to start: ${greeting.error}`);
  }
  child.unref(); // a test run that forgets to stop it still exits
  (child.stdin as Socket).unref();
  const { bootstrap, url, security, topics = [], used } = greeting;
  return { bootstrap, url, security, topics, pristine: !used, stop };
}
