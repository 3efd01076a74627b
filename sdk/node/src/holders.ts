// Decides when a `clean` hook may reset the broker, and fails the tests that can't have it to themselves.
import { afterSubtestBodies, afterTest, hasEnd, isConcurrentInJest, isOver, isSubtest, whenOver } from "./runners";
import { rejection } from "./server";

/** What a `clean` hook does with its broker. The resets resolve to its `records`, and must not await `beforeCall`. */
export interface Steps {
  /** The digest of the broker's records, unless it has stopped. */
  records(): Promise<string | undefined>;
  reset(): Promise<string>;
  /** Resets everything except the data, which becomes a baseline. */
  beginSubtest(): Promise<string>;
  /** Returns to that baseline, and removes it. */
  endSubtest(): Promise<void>;
}

/** One reset, and the tests that have overlapped since. */
interface Turn {
  steps: Steps;
  /** The digest of the records that the reset has left. */
  records: Promise<string>;
  isOfSubtest: boolean;
  isShared: boolean;
}

const remedy =
  "Give each test its own broker with kafka.cluster(), or use kafka.keepData() instead of kafka.clean() if the tests " +
  "share their data.";

/** The running tests whose `clean` hooks have prepared one broker. */
export class Holders {
  /** Which kinds of hooks the broker has. */
  readonly hooks = new Set<"clean" | "keepData">();
  /** By the test's context, oldest first. */
  readonly #turns = new Map<unknown, Turn>();
  /** The subtests that are released after their own hooks. */
  readonly #releasedLast = new WeakSet<object>();
  /** Resolves once the last subtest's records are gone. */
  #subtestEnded: Promise<unknown> = Promise.resolve();

  /** Resets the broker for a test, unless that would erase the data of another. */
  async take(context: unknown, steps: Steps): Promise<void> {
    if (!hasEnd(context)) return void (await steps.reset());
    if (isOver(context)) return;
    for (const other of [...this.#turns.keys()].reverse()) if (isOver(other)) void this.#end(other);

    const others = [...this.#turns].filter(([other]) => other !== context);
    const rivals = others.filter(([other]) => !isSubtest(context, other)).map(([, turn]) => turn);
    for (const rival of rivals) rival.isShared = true;

    let turn = this.#turns.get(context);
    if (!turn) {
      turn = rivals[0] ?? this.#begin(steps, others.length > 0);
      this.#turns.set(context, turn);
      afterSubtestBodies(context, (subtest) => this.#releaseLast(subtest));
      afterTest(context, async () => {
        if (!this.#releasedLast.has(context as object)) await this.#release(context);
      });
    } else if (!turn.isShared) {
      turn.records = steps.reset(); // the test has a second hook, which may name other groups
    }
    await turn.records;
  }

  #begin(steps: Steps, isOfSubtest: boolean): Turn {
    const records = this.#subtestEnded.then(() => (isOfSubtest ? steps.beginSubtest() : steps.reset()));
    return { steps, records, isOfSubtest, isShared: false };
  }

  /** A subtest's own `after` hooks may still read or write records, and node:test runs them in their order. */
  #releaseLast(subtest: object): void {
    if (this.#releasedLast.has(subtest)) return; // each of its ancestors has a hook
    this.#releasedLast.add(subtest);
    afterTest(subtest, () => this.#release(subtest));
    whenOver(subtest, () => void this.#end(subtest)); // in case one of its own hooks fails
  }

  async #release(context: unknown): Promise<void> {
    const turn = this.#turns.get(context);
    if (!turn) return;
    try {
      if (turn.isShared) await check(turn);
    } finally {
      await this.#end(context);
    }
  }

  /** Forgets a test at once. The result, if any, resolves when a subtest's records are gone. */
  #end(context: unknown): Promise<void> | undefined {
    const turn = this.#turns.get(context);
    this.#turns.delete(context);
    if (!turn?.isOfSubtest || [...this.#turns.values()].includes(turn)) return undefined;
    const ended = this.#subtestEnded.then(() => turn.records).then(() => turn.steps.endSubtest());
    this.#subtestEnded = ended.catch(() => {}); // the error fails only this test
    return ended;
  }

  /** Fails a test's own reset if it would hide that overlapping tests have written records. */
  async checkReset(): Promise<void> {
    for (const turn of new Set(this.#turns.values())) if (turn.isShared) await check(turn);
  }

  /** Fails a call of a test that expects a reset which it can't get, and waits until a subtest's records are gone. */
  async beforeCall(): Promise<void> {
    const expectsReset = this.hooks.has("clean") && !this.hooks.has("keepData");
    if (expectsReset && isConcurrentInJest()) {
      throw rejection(`kbroker: Jest runs no beforeEach for test.concurrent, so the broker wasn't reset. ${remedy}`);
    }
    await this.#subtestEnded;
  }
}

async function check(turn: Turn): Promise<void> {
  const [before, now] = [await turn.records, await turn.steps.records()];
  if (now !== undefined && now !== before) {
    throw rejection(`kbroker: the broker's records have changed while several tests were using it. ${remedy}`);
  }
}
