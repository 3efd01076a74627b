package io.github.kbroker.kafkatests;

import java.util.ArrayList;
import java.util.Iterator;
import java.util.List;
import java.util.regex.Pattern;

/** The command line, which README.md describes. */
final class Options {
  static final String USAGE = "usage: run.sh [--on-kafka] [--part N/OF] [--parallel N] [--retries N] [PATTERN...]";

  private static final int DEFAULT_PARALLEL = 6;

  boolean onKafka;
  int retries = 2;
  private int parallel;
  private int part = 1;
  private int parts = 1;
  private final List<Pattern> patterns = new ArrayList<>();

  /** Throws IllegalArgumentException for an invalid command line. */
  Options(List<String> arguments) {
    Iterator<String> rest = arguments.iterator();
    while (rest.hasNext()) {
      String argument = rest.next();
      switch (argument) {
        case "--on-kafka" -> onKafka = true;
        case "--parallel" -> parallel = number(argument, valueOf(argument, rest), 1);
        case "--retries" -> retries = number(argument, valueOf(argument, rest), 0);
        case "--part" -> parsePart(valueOf(argument, rest));
        default -> {
          if (argument.startsWith("-")) throw new IllegalArgumentException("unknown option " + argument);
          patterns.add(Pattern.compile(argument));
        }
      }
    }
  }

  /** How many tests run at a time. Kafka's servers share static state, such as their metrics, so they run alone. */
  int parallel() {
    if (parallel > 0) return parallel;
    return onKafka ? 1 : DEFAULT_PARALLEL;
  }

  boolean selects(KafkaTest test) {
    boolean matches = patterns.isEmpty() || patterns.stream().anyMatch(p -> p.matcher(test.name()).find());
    return matches && test.hash() % parts == part - 1;
  }

  private void parsePart(String value) {
    String[] numbers = value.split("/");
    if (numbers.length != 2) throw new IllegalArgumentException("--part must be like 2/3, not " + value);
    part = number("--part", numbers[0], 1);
    parts = number("--part", numbers[1], part);
  }

  private static String valueOf(String option, Iterator<String> rest) {
    if (!rest.hasNext()) throw new IllegalArgumentException(option + " needs a value");
    return rest.next();
  }

  private static int number(String option, String value, int least) {
    if (!value.matches("\\d{1,4}") || Integer.parseInt(value) < least) {
      throw new IllegalArgumentException(option + ": " + value + " must be a number of at least " + least);
    }
    return Integer.parseInt(value);
  }
}
