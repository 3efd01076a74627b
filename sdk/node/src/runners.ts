// How each test runner gets the broker's report of a failed test, and runs code after a test.

export type Report = () => Promise<string>;

/** Where the environment kbroker/jest finds the reports of the running test. */
export const jestReports = Symbol.for("kbroker.reports");

/** The used parts of the argument that Vitest and node:test pass to a beforeEach hook. Jest passes none. */
interface Context {
  onTestFailed?(hook: (context: Context) => Promise<void>): void;
  onTestFinished?(hook: () => Promise<void>, timeoutMillis: number): void;
  task?: { result?: { state?: string; errors?: { message: string }[] } };
  after?(hook: (context: Context) => Promise<void>): void;
  afterEach?(hook: (subtest: Context) => void): void;
  passed?: boolean;
  name?: string;
  fullName?: string;
  signal?: AbortSignal;
  diagnostic?(message: string): void;
}

export function reportOnFailure(given: unknown, report: Report): void {
  const context = given as Context | undefined;
  if (context?.onTestFailed) {
    context.onTestFailed(async () => {
      const error = context.task?.result?.errors?.[0];
      if (error) error.message += `\n\nkbroker:\n${await report()}`;
    });
  } else if (context?.after) {
    context.after(async () => {
      if (context.passed !== false) return;
      for (const line of `kbroker:\n${await report()}`.trimEnd().split("\n")) context.diagnostic?.(line);
    });
  } else {
    (globalThis as { [jestReports]?: Report[] })[jestReports]?.push(report);
  }
}

/** The timeout of a test or hook under a scenario in Jest and Vitest, whose defaults are too short for one. */
export const scenarioMillis = 120_000;

/** Runs a hook after the test of this context, in Vitest and node:test. */
export function afterTest(given: unknown, hook: () => Promise<void>): void {
  const context = given as Context | undefined;
  if (context?.onTestFinished) context.onTestFinished(hook, scenarioMillis);
  else context?.after?.(hook);
}

/** Calls a hook between each subtest's body and its `after` hooks. node:test omits it if the subtest skips itself. */
export function afterSubtestBodies(given: unknown, hook: (subtest: object) => void): void {
  (given as Context).afterEach?.(hook);
}

/** Calls a listener once node:test has run or omitted all hooks of a test, unless that test has been cancelled. */
export function whenOver(given: unknown, listener: () => void): void {
  (given as Context).signal?.addEventListener("abort", listener);
}

/** Whether the runner reports the end of the test of this context. A top-level `before` hook has no test. */
export function hasEnd(given: unknown): boolean {
  const context = given as Context | undefined;
  return Boolean(context?.onTestFinished ?? context?.after) && context?.name !== "<root>";
}

/**
 * Whether a test is over, although its hooks may not have run. Older releases of Vitest omit them if a test skips
 * itself. node:test omits those that follow a failed one, and doesn't wait for those of a cancelled subtest.
 */
export function isOver(given: unknown): boolean {
  const context = given as Context;
  return context.onTestFinished ? context.task?.result?.state === "skip" : context.signal?.aborted === true;
}

/** Only node:test has subtests. Before Node.js 20.16, a context doesn't show whether it belongs to one. */
export function isSubtest(inner: unknown, outer: unknown): boolean {
  const [child, parent] = [inner as Context, outer as Context];
  if (child.onTestFinished) return false;
  return child.fullName?.startsWith(`${parent.fullName} > `) ?? true;
}

function jestState(): JestState | undefined {
  return process.env.JEST_WORKER_ID ? (globalThis as Partial<JestGlobals>).expect?.getState?.() : undefined;
}

/** The names of this file's tests for which Jest has run our beforeEach hooks. It runs none for a concurrent test. */
const sequentialInJest = new Set<string | undefined>();

/** Must be called in a beforeEach hook. */
export function markSequentialInJest(): void {
  sequentialInJest.add(jestState()?.currentConcurrentTestName?.());
}

/** Whether the caller is in Jest's test.concurrent. */
export function isConcurrentInJest(): boolean {
  const state = jestState();
  if (state?.currentTestIdentity) return state.currentTestIdentity()?.concurrent ?? false;
  // Earlier releases show only that another test has started meanwhile. Some set this name for sequential tests too,
  // and keep it in their timers.
  const name = state?.currentConcurrentTestName?.();
  return name !== undefined && name !== state?.currentTestName && !sequentialInJest.has(name);
}

interface JestState {
  currentTestName?: string;
  currentTestIdentity?(): { concurrent: boolean } | undefined;
  currentConcurrentTestName?(): string | undefined;
}

interface JestGlobals {
  afterEach(hook: () => Promise<void>, timeoutMillis: number): void;
  afterAll(hook: () => void): void;
  expect: { getState(): JestState };
}

/** Jest's functions, if Jest is collecting a file's tests. It accepts hooks only then. */
export function collectingJest(): JestGlobals | undefined {
  const jest = globalThis as unknown as JestGlobals;
  const isJest = process.env.JEST_WORKER_ID && "afterEach" in jest;
  return isJest && !jest.expect.getState().currentTestName ? jest : undefined;
}

/** Adds a line to a test's output. */
export function note(given: unknown, line: string): void {
  const context = given as Context | undefined;
  if (context?.diagnostic) context.diagnostic(line);
  else console.info(line);
}

/** Whether this is a Jest or Vitest worker other than the first. Only the first uses the broker at KBROKER_URL. */
export function isFurtherWorker(): boolean {
  return Number(process.env.VITEST_POOL_ID ?? process.env.JEST_WORKER_ID ?? 1) > 1;
}
