package io.github.kbroker;

import static java.util.stream.Collectors.groupingBy;
import static java.util.stream.Collectors.toMap;

import io.github.kbroker.Application.Listener;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Supplier;

/**
 * A wait for consumers that have just started. With auto.offset.reset=latest, they skip the records that are produced
 * before they have their positions. A timeout isn't an error: a consumer may keep its offsets elsewhere, or use another
 * cluster.
 */
final class GroupWait {
  private static final Duration POLL_INTERVAL = Duration.ofMillis(20);

  private final Kbroker kafka;
  private final Map<String, List<Listener>> byGroup;
  /** When all waits end, in the terms of System.nanoTime. */
  private final long deadline;

  GroupWait(Kbroker kafka, List<Listener> listeners, Duration timeout) {
    this.kafka = kafka;
    byGroup = listeners.stream().collect(groupingBy(Listener::group));
    deadline = System.nanoTime() + timeout.toNanos();
  }

  /** Waits until the groups have their members and positions. Returns what is still missing. */
  List<String> forPositions() {
    return poll(deadline, () -> {
      Map<String, Group> groups = groups();
      List<String> missing = new ArrayList<>();
      for (String id : byGroup.keySet()) {
        missingMembers(id, groups.get(id)).or(() -> missingPositions(id))
            .ifPresent(what -> missing.add("group " + id + " " + what));
      }
      return missing;
    });
  }

  /** Waits until the groups have no lag, and reports whether they got there. */
  boolean forRecords(Duration timeout) {
    long now = System.nanoTime();
    return poll(now + Math.min(timeout.toNanos(), deadline - now), () -> groups().values().stream()
        .filter(group -> group.lag() > 0).map(Group::id).toList()).isEmpty();
  }

  private static List<String> poll(long until, Supplier<List<String>> check) {
    while (true) {
      List<String> missing = check.get();
      if (missing.isEmpty() || System.nanoTime() - until >= 0 || Thread.currentThread().isInterrupted()) return missing;
      LockSupport.parkNanos(POLL_INTERVAL.toNanos());
    }
  }

  /** Those of the awaited groups that exist, by ID. */
  private Map<String, Group> groups() {
    return Json.maps(kafka.call("GET", "/groups", null)).stream().map(Group::of)
        .filter(group -> byGroup.containsKey(group.id()))
        .collect(toMap(Group::id, group -> group, (one, other) -> one));
  }

  private Optional<String> missingMembers(String id, Group group) {
    if (group == null) return Optional.of("doesn't exist");
    int expected = byGroup.get(id).stream().mapToInt(Listener::members).sum();
    if (!group.state().equals("Stable") || group.members().size() < expected) {
      return Optional.of("is " + group.state() + " and has " + group.members().size() + " of " + expected + " members");
    }

    // If a consumer has created its topic, its first assignment may be without it.
    Set<String> unassigned = new HashSet<>();
    byGroup.get(id).forEach(listener -> unassigned.addAll(listener.topics()));
    group.members().forEach(member -> unassigned.removeAll(member.partitions().keySet()));
    if (unassigned.isEmpty()) return Optional.empty();
    return Json.maps(kafka.call("GET", "/topics", null)).stream().map(topic -> topic.get("name"))
        .filter(unassigned::contains).findFirst().map(topic -> "has no assignment in " + topic);
  }

  private Optional<String> missingPositions(String id) {
    try {
      kafka.within(Duration.ZERO).await(Condition.group(id).with("positions", true));
      return Optional.empty();
    } catch (AssertionError e) {
      return Optional.of("has no position in some of its partitions");
    }
  }
}
