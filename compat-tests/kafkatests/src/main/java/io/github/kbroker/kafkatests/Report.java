package io.github.kbroker.kafkatests;

import io.github.kbroker.kafkatests.ExpectedFailures.Kind;
import io.github.kbroker.kafkatests.Result.Outcome;
import java.io.PrintStream;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;

/** Collects the results, compares them with the expected failures, and prints them. It is safe for concurrent use. */
final class Report {
  /** Progress is printed after this many tests. */
  private static final int PROGRESS_INTERVAL = 50;

  private final PrintStream out;
  private final ExpectedFailures expected;
  /** The latest result of each test, by name. */
  private final Map<String, Result> results = new TreeMap<>();
  /** The unexpected results that a retry has replaced with an expected one. */
  private final List<Result> retried = new ArrayList<>();

  Report(PrintStream out, ExpectedFailures expected) {
    this.out = out;
    this.expected = expected;
  }

  synchronized void add(Result result) {
    Result earlier = results.put(result.test().name(), result);
    if (!expected.agreesWith(result)) {
      out.println(describe(result));
    } else if (earlier != null) {
      retried.add(earlier);
    }
    if (earlier == null && results.size() % PROGRESS_INTERVAL == 0) out.println(results.size() + " tests have run");
  }

  synchronized List<Result> unexpected() {
    return results.values().stream().filter(result -> !expected.agreesWith(result)).toList();
  }

  synchronized void printSummary() {
    printSection("These tests had the expected result only on a retry. At first:", retried);
    printSection("These results are unexpected:", unexpected());

    Map<String, Integer> counts = new TreeMap<>();
    results.values().forEach(result -> counts.merge(category(result), 1, Integer::sum));
    out.printf("%nOf %d tests:%n", results.size());
    counts.entrySet().stream().sorted(Map.Entry.<String, Integer>comparingByValue().reversed())
        .forEach(count -> out.printf("%5d %s%n", count.getValue(), count.getKey()));
  }

  private void printSection(String heading, List<Result> section) {
    if (section.isEmpty()) return;
    out.printf("%n%s%n", heading);
    section.forEach(result -> out.println("  " + describe(result)));
  }

  private String category(Result result) {
    if (!expected.agreesWith(result)) return "have an unexpected result";
    Optional<Kind> kind = expected.kindOf(result.test());
    if (kind.isPresent()) return kind.get().description;
    return result.outcome() == Outcome.PASSED ? "pass" : "are disabled by Kafka";
  }

  private static String describe(Result unexpected) {
    String detail = unexpected.outcome() == Outcome.FAILED ? unexpected.problem() : "it is listed as a failure";
    return unexpected.outcome() + " " + unexpected.test().name() + ": " + detail;
  }
}
