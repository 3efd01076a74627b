package io.github.kbroker.kafkatests;

import io.github.kbroker.kafkatests.Result.Outcome;
import java.io.IOException;
import java.io.PrintWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.kafka.common.utils.Utils;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.LauncherDiscoveryRequest;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/**
 * Runs one test at a time on each thread that calls it.
 *
 * @param logs gets a directory for each failed test, with its stack traces and its brokers' logs
 */
record Runner(Path logs, boolean onKafka) {
  /** The limit for an invocation that doesn't set its own. */
  private static final String TEST_TIMEOUT = "5m";
  private static final int MAX_PROBLEM_LENGTH = 300;

  Result run(KafkaTest test) throws IOException {
    Attempt attempt = Attempt.begin(Files.createTempDirectory(logs, test.name() + "-"));
    execute(test, attempt);
    for (Cluster cluster : attempt.startedClusters) {
      cluster.close(); // Kafka's extension doesn't close a cluster that has failed to start
    }

    boolean passed = attempt.failures.isEmpty() && attempt.passedInvocations.get() > 0;
    if (passed && !onKafka && attempt.startedClusters.isEmpty()) {
      attempt.fail(new AssertionError("the test started no broker, so it says nothing about kbroker"));
    }
    if (attempt.failures.isEmpty()) {
      Utils.delete(attempt.logs.toFile());
      return new Result(test, passed ? Outcome.PASSED : Outcome.SKIPPED, "");
    }

    try (PrintWriter traces = new PrintWriter(attempt.logs.resolve("failure.txt").toFile())) {
      attempt.failures.forEach(failure -> failure.printStackTrace(traces));
    }
    return new Result(test, Outcome.FAILED, oneLine(attempt.failures.get(0)));
  }

  private static void execute(KafkaTest test, Attempt attempt) {
    LauncherDiscoveryRequest request = LauncherDiscoveryRequestBuilder.request()
        .selectors(DiscoverySelectors.selectUniqueId(test.junitId()))
        .configurationParameter("junit.jupiter.execution.timeout.default", TEST_TIMEOUT)
        .build();
    LauncherFactory.create().execute(request, new TestExecutionListener() {
      @Override
      public void executionFinished(TestIdentifier node, TestExecutionResult result) {
        if (result.getStatus() == TestExecutionResult.Status.FAILED) {
          attempt.fail(result.getThrowable().orElseGet(AssertionError::new));
        } else if (result.getStatus() == TestExecutionResult.Status.SUCCESSFUL && node.isTest()) {
          attempt.passedInvocations.incrementAndGet();
        }
      }
    });
  }

  private static String oneLine(Throwable failure) {
    String text = (failure.getClass().getSimpleName() + ": " + failure.getMessage()).replaceAll("\\s+", " ");
    return text.length() <= MAX_PROBLEM_LENGTH ? text : text.substring(0, MAX_PROBLEM_LENGTH) + "...";
  }
}
