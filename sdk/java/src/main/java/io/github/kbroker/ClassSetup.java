package io.github.kbroker;

/**
 * The data that the BeforeAll methods of a test class have created. The class holds the broker's lock from its
 * reset until its first test, so that no other class changes the setup before it is saved.
 */
final class ClassSetup {
  private final Kbroker kafka;
  /** The snapshot that has the setup; null while the class holds the lock. */
  private String snapshot;
  private boolean ended;

  ClassSetup(Kbroker kafka) {
    this.kafka = kafka;
  }

  /** Saves the setup once. Returns whether the class's lock has passed to the caller. */
  synchronized boolean save() {
    if (snapshot != null || ended) return false;
    snapshot = kafka.endpoint.takeSnapshot();
    return true;
  }

  synchronized String snapshot() {
    return snapshot;
  }

  synchronized void end() {
    ended = true;
    if (snapshot == null) {
      kafka.endpoint.turn.release(); // no test has run
    } else {
      kafka.endpoint.deleteSnapshot(snapshot);
    }
  }
}
