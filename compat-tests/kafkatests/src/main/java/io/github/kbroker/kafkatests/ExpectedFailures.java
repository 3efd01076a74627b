package io.github.kbroker.kafkatests;

import io.github.kbroker.kafkatests.Result.Outcome;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.Set;

/** The tests that are known to fail. Each line of their file has a test, a kind and a reason, separated by tabs. */
final class ExpectedFailures {
  enum Kind {
    SERVER("can't run without Kafka's server in their JVM"),
    DIFFERENCE("meet a documented difference"),
    RELEASE("expect a value that Kafka has changed since their release"),
    RACE("pass only if the broker is slow enough, so their result is ignored"),
    KAFKA("fail on Kafka too");

    final String description;

    Kind(String description) {
      this.description = description;
    }

    String inFile() {
      return name().toLowerCase(Locale.ROOT);
    }
  }

  private final Map<String, Kind> kinds = new HashMap<>();

  /** Throws IllegalArgumentException if a line is invalid, or names a test that doesn't exist. */
  ExpectedFailures(Path file, Set<String> existingTests, boolean onKafka) throws IOException {
    List<String> lines = Files.readAllLines(file);
    for (int i = 0; i < lines.size(); i++) {
      String line = lines.get(i).strip();
      if (line.isEmpty() || line.startsWith("#")) continue;
      try {
        add(line.split("\t"), existingTests);
      } catch (IllegalArgumentException e) {
        throw new IllegalArgumentException(file + " line " + (i + 1) + ": " + e.getMessage(), e);
      }
    }
    if (onKafka) kinds.values().removeIf(kind -> kind != Kind.KAFKA);
  }

  Optional<Kind> kindOf(KafkaTest test) {
    return Optional.ofNullable(kinds.get(test.name()));
  }

  /** Reports whether a listed test has failed, or an unlisted test hasn't. A race may end either way. */
  boolean agreesWith(Result result) {
    Kind kind = kinds.get(result.test().name());
    if (kind == Kind.RACE) return true;
    boolean isListed = kind != null;
    return isListed == (result.outcome() == Outcome.FAILED);
  }

  private void add(String[] fields, Set<String> existingTests) {
    if (fields.length != 3) throw new IllegalArgumentException("expected a test, a kind and a reason, between tabs");
    String test = fields[0];
    if (!existingTests.contains(test)) throw new IllegalArgumentException("Kafka's jars have no test " + test);
    Kind kind = Arrays.stream(Kind.values()).filter(k -> k.inFile().equals(fields[1])).findAny()
        .orElseThrow(() -> new IllegalArgumentException("the kind must be server, difference, release, race or kafka"));
    if (kinds.put(test, kind) != null) throw new IllegalArgumentException(test + " is listed twice");
  }
}
