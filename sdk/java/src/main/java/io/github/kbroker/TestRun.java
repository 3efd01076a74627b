package io.github.kbroker;

import java.io.UncheckedIOException;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.platform.commons.support.AnnotationSupport;

/** One test's scenario and warnings. */
final class TestRun {
  private final ExtensionContext context;
  /** The brokers to ask for the outcome. */
  private final Set<Endpoint> watched = new LinkedHashSet<>();

  private TestRun(ExtensionContext context) {
    this.context = context;
  }

  static TestRun of(ExtensionContext context) {
    return context.getStore(ExtensionContext.Namespace.create(TestRun.class))
        .getOrComputeIfAbsent(context.getUniqueId(), id -> new TestRun(context), TestRun.class);
  }

  /** Applies KBROKER_SCENARIO and KBROKER_FAIL_ON_WARNINGS, once for each broker. */
  void begin(Kbroker kafka) {
    if (watched.contains(kafka.endpoint)) return;
    String name = Kbroker.setting("KBROKER_SCENARIO");
    boolean starts = name != null && !isExempt();
    if (starts) kafka.call("POST", "/scenarios", Map.of("name", name, "deferred", true));
    if (starts || failsOnWarnings()) watch(kafka);
  }

  void watch(Kbroker kafka) {
    watched.add(kafka.endpoint);
  }

  /** Lets the scenario run to its end, and prints what the test's author should know. */
  void finish() {
    List<ScenarioState> states = new ArrayList<>();
    List<String> warnings = new ArrayList<>();
    for (Endpoint endpoint : watched) {
      Map<?, ?> outcome;
      try {
        outcome = Json.map(new Kbroker(endpoint).call("POST", "/scenarios/finish", null));
      } catch (UncheckedIOException e) {
        continue; // the test has stopped the broker
      }
      if (outcome.get("scenario") instanceof Map<?, ?> state) states.add(ScenarioState.of(state));
      Json.maps(outcome.get("warnings")).stream().map(ClientWarning::of)
          .forEach(w -> warnings.add("warning " + w.kind() + ": " + w.message() + ". " + w.advice() + "."));
    }
    watched.clear();
    if (!states.isEmpty()) count(states);
    Tally.WARNINGS.addAndGet(warnings.size());
    warnings.forEach(this::print);
    if (failsOnWarnings() && !warnings.isEmpty()) throw new AssertionError("kbroker: " + String.join("\n", warnings));
  }

  /** A test counts once, however many brokers it has. */
  private void count(List<ScenarioState> states) {
    Tally.SCENARIOS.incrementAndGet();
    if (states.stream().anyMatch(ScenarioState::tookEffect)) {
      Tally.EFFECTIVE.incrementAndGet();
    } else {
      print(states.get(0).name() + " had no effect: "
          + states.stream().map(ScenarioState::summary).distinct().collect(Collectors.joining("; ")));
    }
  }

  /** Maven doesn't show report entries. */
  private void print(String line) {
    context.publishReportEntry("kbroker", line);
    String test = context.getRequiredTestClass().getSimpleName() + "." + context.getRequiredTestMethod().getName();
    System.out.println("kbroker: " + test + ": " + line);
  }

  private boolean isExempt() {
    return AnnotationSupport.isAnnotated(context.getTestMethod(), KafkaScenarios.class) || TestCycle.outwards(context)
        .anyMatch(c -> AnnotationSupport.isAnnotated(c.getElement(), NoKafkaScenario.class));
  }

  private static boolean failsOnWarnings() {
    String value = Kbroker.setting("KBROKER_FAIL_ON_WARNINGS");
    return value != null && !value.strip().matches("(?i)0|false|no|off");
  }
}
