package io.github.kbroker;

import java.util.List;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;

/** Lets one test or class setup at a time use a broker, and has what each of them leaves for the next. */
final class Turns {
  /** How long a test waits for its turn. */
  private static final int TURN_MINUTES = 30;
  private static final String USE_A_LOCK = "Add @ResourceLock(\"kafka\") to both classes";

  final Applications applications = new Applications();

  private final Semaphore turn = new Semaphore(1, true);
  /** The class that took the turn last. */
  private volatile Class<?> holder;
  /** The running class with {@link KeepKafkaData} whose data is on the broker, or null. */
  private volatile Class<?> keeper;
  /** Whether a test has started, or a class has ended, since the last reset. */
  private boolean used;
  /** The snapshot with the setup of the class that has the broker, or null. */
  private String baseline;

  void take(Class<?> test) {
    try {
      if (!turn.tryAcquire(TURN_MINUTES, TimeUnit.MINUTES)) {
        throw new IllegalStateException(test.getName() + " has waited " + TURN_MINUTES + " minutes for the broker, "
            + "which " + holder.getName() + " holds. " + USE_A_LOCK);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new IllegalStateException(test.getName() + " was interrupted while it waited for the broker", e);
    }
    holder = test;
  }

  void release() {
    turn.release();
  }

  /**
   * Reports whether the broker has the kept data of {@code sharing}, which is null for a class that keeps none. It
   * throws if the broker has that of another class.
   */
  boolean hasDataOf(Class<?> sharing, Class<?> test) {
    Class<?> other = keeper;
    if (other == null) return false;
    if (other == sharing) return true;
    throw new IllegalStateException("a reset for " + test.getName() + " would erase the data of " + other.getName()
        + ", which has @KeepKafkaData and is still running. " + USE_A_LOCK + ", so that JUnit runs one at a time");
  }

  /** Sets the class whose data no reset may erase, or null. */
  void keepFor(Class<?> sharing) {
    keeper = sharing;
  }

  /** Records that the broker has just what this snapshot has, which is null for the initial state. */
  synchronized void returnedTo(String snapshot) {
    baseline = snapshot;
    used = false;
  }

  synchronized void markUsed() {
    used = true;
  }

  /** A class ends, and its baseline gives way to that of its enclosing class. Both may be null. */
  synchronized void leave(String own, String enclosing) {
    if (own != null && own.equals(baseline)) baseline = enclosing;
    used = true;
  }

  /**
   * Removes the data of earlier tests, for an application that is about to start. It doesn't wait for the turn: the
   * holder has had its reset, and may need the lock on Spring's context cache, which the caller holds.
   */
  synchronized void resetIfUsed(Kbroker kafka) {
    if (!used || !turn.tryAcquire()) return;
    try {
      if (keeper != null) return;
      kafka.reset(List.of(), baseline, false);
      used = false;
    } finally {
      turn.release();
    }
  }
}
