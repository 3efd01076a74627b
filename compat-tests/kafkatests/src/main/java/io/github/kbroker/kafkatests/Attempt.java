package io.github.kbroker.kafkatests;

import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;

/** One execution of a test. The test's thread, and the threads that it starts, find it with {@link #current}. */
final class Attempt {
  private static final InheritableThreadLocal<Attempt> CURRENT = new InheritableThreadLocal<>();

  /** The directory for the logs of the test's brokers. */
  final Path logs;
  final List<Throwable> failures = new CopyOnWriteArrayList<>();
  /** A test method is invoked once for each cluster that it declares. */
  final AtomicInteger passedInvocations = new AtomicInteger();
  final List<Cluster> startedClusters = new CopyOnWriteArrayList<>();

  private Attempt(Path logs) {
    this.logs = logs;
  }

  static Attempt begin(Path logs) {
    CURRENT.set(new Attempt(logs));
    return current();
  }

  static Attempt current() {
    return CURRENT.get();
  }

  void fail(Throwable cause) {
    if (!failures.contains(cause)) failures.add(cause);
  }
}
