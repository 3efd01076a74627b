package io.github.kbroker;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTimeoutPreemptively;

import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;
import org.junit.platform.launcher.listeners.TestExecutionSummary;

/** Runs test classes as a suite of their own. */
final class Suites {
  private static final Duration HANG = Duration.ofMinutes(2);

  private Suites() {}

  /** Runs the classes in this order. */
  static TestExecutionSummary run(Class<?>... classes) {
    return run(Map.of(), classes);
  }

  /** Starts the classes at the same time. Each runs its own tests in order. */
  static TestExecutionSummary runConcurrently(Class<?>... classes) {
    return run(Map.of("junit.jupiter.execution.parallel.enabled", "true",
        "junit.jupiter.execution.parallel.mode.classes.default", "concurrent",
        "junit.jupiter.execution.parallel.config.strategy", "fixed",
        "junit.jupiter.execution.parallel.config.fixed.parallelism", "4"), classes);
  }

  static void assertPassed(int tests, TestExecutionSummary summary) {
    for (TestExecutionSummary.Failure failure : summary.getFailures()) {
      throw new AssertionError(failure.getTestIdentifier().getUniqueId() + ": " + failure.getException(),
          failure.getException());
    }
    assertEquals(tests, summary.getTestsSucceededCount());
  }

  /** The values that a topic has now. */
  static List<String> values(Kbroker kafka, String topic) {
    return kafka.records(topic, 0).stream().map(KafkaRecord::text).toList();
  }

  private static TestExecutionSummary run(Map<String, String> settings, Class<?>... classes) {
    SummaryGeneratingListener listener = new SummaryGeneratingListener();
    assertTimeoutPreemptively(HANG, () -> LauncherFactory.create().execute(LauncherDiscoveryRequestBuilder.request()
        .selectors(Arrays.stream(classes).map(DiscoverySelectors::selectClass).toList())
        .configurationParameters(settings)
        .build(), listener));
    return listener.getSummary();
  }
}
