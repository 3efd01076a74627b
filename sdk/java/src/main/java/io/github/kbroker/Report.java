package io.github.kbroker;

import org.opentest4j.TestAbortedException;

/** Carries the broker's report into a test's failure, where every runner and IDE shows it. */
final class Report extends Exception {
  private static final long serialVersionUID = 1;

  static void addTo(Throwable failure, Kbroker kafka) {
    if (!(failure instanceof TestAbortedException)) addTo(failure, kafka.report());
  }

  static void addTo(Throwable failure, String text) {
    failure.addSuppressed(new Report(text));
  }

  private Report(String text) {
    super("\n" + text, null, false, false);
  }
}
