// What a test file reports about its scenarios and warnings. Test runners isolate files, so each has its own count.
import { note } from "./runners";
import { rejection } from "./server";
import type { ClientWarning, ScenarioState } from "./types";

/** The response of POST /scenarios/finish. */
export interface Outcome {
  scenario?: ScenarioState;
  warnings: ClientWarning[];
}

const tally = { scenarios: 0, effective: 0, warnings: 0, printed: "" };

export function scenarioOfRun(): string {
  return process.env.KBROKER_SCENARIO?.trim() ?? "";
}

export function failsOnWarnings(): boolean {
  return !/^(|0|false|no|off)$/i.test(process.env.KBROKER_FAIL_ON_WARNINGS?.trim() ?? "");
}

/** Counts a test's outcome and adds it to the test's output. It throws if a warning must fail the test. */
export function recordOutcome(context: unknown, { scenario, warnings }: Outcome): void {
  if (scenario) {
    tally.scenarios++;
    if (scenario.tookEffect) tally.effective++;
    else note(context, `kbroker: ${scenario.name} had no effect: ${scenario.summary}`);
  }
  tally.warnings += warnings.length;
  const lines = warnings.map(({ kind, message, advice }) => `kbroker: warning ${kind}: ${message}. ${advice}.`);
  if (lines.length > 0 && failsOnWarnings()) throw rejection(lines.join("\n"));
  for (const line of lines) note(context, line);
}

/** Prints how many scenarios took effect, unless it has printed the same numbers before. */
export function printSummary(): void {
  const { scenarios, effective, warnings } = tally;
  if (scenarios === 0 && !scenarioOfRun()) return;
  let rest = `, ${warnings} ${warnings === 1 ? "warning" : "warnings"}`;
  if (scenarios === 0) rest = "; they need beforeEach(kafka.clean()) or kafka.keepData()";
  else if (warnings === 0) rest = ". Only your assertions check the result.";
  const line = `kbroker: ${effective} of ${scenarios} scenarios took effect${rest}\n`;
  if (line !== tally.printed) process.stdout.write(line);
  tally.printed = line;
}
