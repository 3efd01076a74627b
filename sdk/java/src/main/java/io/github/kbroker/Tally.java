package io.github.kbroker;

import java.util.concurrent.atomic.AtomicInteger;

/** The scenarios and warnings of a run. It needs neither Jupiter nor the launcher, since either may be missing. */
final class Tally {
  static final AtomicInteger SCENARIOS = new AtomicInteger();
  static final AtomicInteger EFFECTIVE = new AtomicInteger();
  static final AtomicInteger WARNINGS = new AtomicInteger();

  private Tally() {}

  static void printSummary() {
    int scenarios = SCENARIOS.getAndSet(0);
    int warnings = WARNINGS.getAndSet(0);
    String line = "kbroker: " + EFFECTIVE.getAndSet(0) + " of " + scenarios + " scenarios took effect";
    if (scenarios > 0 && warnings == 0) {
      System.out.println(line + ". Only your assertions check the result.");
    } else if (scenarios > 0) {
      System.out.println(line + ", " + warnings + (warnings == 1 ? " warning" : " warnings"));
    } else if (Kbroker.setting("KBROKER_SCENARIO") != null) {
      System.out.println(line + "; they need @KbrokerTest, a KbrokerExtension or @EmbeddedKafka, and JUnit Jupiter");
    }
  }
}
