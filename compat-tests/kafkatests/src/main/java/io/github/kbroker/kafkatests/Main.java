package io.github.kbroker.kafkatests;

import java.io.IOException;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.common.utils.AppInfoParser;

/** Runs the tests. It exits with 0 if all results are as expected, with 2 for invalid input, and otherwise with 1. */
public final class Main {
  private static final Path LIBRARIES = Path.of("target/lib");
  private static final Path LOGS = Path.of("target/logs");
  private static final Path EXPECTED_FAILURES = Path.of("expected-failures.tsv");

  /** Ends a run in which a test ignores its timeout. */
  private static final int RUN_TIMEOUT_HOURS = 4;
  /** More unexpected results than this aren't bad luck, and retrying them one by one would take long. */
  private static final int MAX_RETRIED_TESTS = 30;

  private static final PrintStream CONSOLE = System.out;

  private Main() {}

  public static void main(String[] arguments) {
    Runtime.getRuntime().addShutdownHook(
        new Thread(() -> ProcessHandle.current().children().forEach(ProcessHandle::destroyForcibly)));
    int exitCode = 1;
    try {
      exitCode = run(new Options(List.of(arguments))) ? 0 : 1;
    } catch (IllegalArgumentException e) {
      CONSOLE.println(e.getMessage());
      CONSOLE.println(Options.USAGE);
      exitCode = 2;
    } catch (Exception | Error e) {
      e.printStackTrace(CONSOLE);
    }
    System.exit(exitCode); // the tests leave threads behind
  }

  private static boolean run(Options options) throws IOException, InterruptedException, ExecutionException {
    redirectOutputOfTests();
    if (!options.onKafka && !Files.isExecutable(Node.PROGRAM)) {
      throw new IllegalArgumentException(Node.PROGRAM + " doesn't exist. Run make build, or set KBROKER_BIN");
    }
    Map<String, KafkaTest> catalog = Catalog.find(LIBRARIES);
    Report report = new Report(CONSOLE, new ExpectedFailures(EXPECTED_FAILURES, catalog.keySet(), options.onKafka));

    // Neighbors in a class often share static state, so they shouldn't run at the same time.
    List<KafkaTest> tests =
        catalog.values().stream().filter(options::selects).sorted(Comparator.comparing(KafkaTest::hash)).toList();
    if (tests.isEmpty()) throw new IllegalArgumentException("none of the " + catalog.size() + " tests is selected");
    CONSOLE.printf("Running %d of the %d tests of Apache Kafka %s on %s%n", tests.size(), catalog.size(),
        AppInfoParser.getVersion(), options.onKafka ? "Kafka" : Node.PROGRAM);

    Runner runner = new Runner(LOGS, options.onKafka);
    runAll(runner, tests, options.parallel(), report);
    for (int retry = 0; retry < options.retries; retry++) {
      List<KafkaTest> again = report.unexpected().stream().map(Result::test).toList();
      if (again.isEmpty() || again.size() > MAX_RETRIED_TESTS) break;
      CONSOLE.println("Retrying the tests with unexpected results, one at a time");
      runAll(runner, again, 1, report);
    }

    report.printSummary();
    CONSOLE.println("The logs of failed tests are in " + LOGS.toAbsolutePath());
    return report.unexpected().isEmpty();
  }

  private static void redirectOutputOfTests() throws IOException {
    PrintStream file = new PrintStream(Files.createDirectories(LOGS).resolve("jvm.log").toFile());
    System.setOut(file);
    System.setErr(file);
  }

  private static void runAll(Runner runner, List<KafkaTest> tests, int parallel, Report report)
      throws InterruptedException, ExecutionException {
    List<Callable<Void>> tasks = tests.stream().<Callable<Void>>map(test -> () -> {
      report.add(runner.run(test));
      return null;
    }).toList();
    ExecutorService threads = Executors.newFixedThreadPool(parallel);
    for (Future<Void> task : threads.invokeAll(tasks, RUN_TIMEOUT_HOURS, TimeUnit.HOURS)) {
      task.get(); // throws if the runner itself has failed, or the time is up
    }
    threads.shutdown();
  }
}
