package io.github.kbroker;

/**
 * What the BeforeAll methods of a test class have put into its broker. The class holds the turn at the broker from its
 * reset until its first test, so that no other class changes the setup before it is saved.
 */
final class ClassSetup {
  private final Kbroker kafka;
  /** The snapshot that has the setup; null while the class holds the turn. */
  private String snapshot;
  private boolean ended;

  ClassSetup(Kbroker kafka) {
    this.kafka = kafka;
  }

  /** Saves the setup unless that is done. Returns whether the caller now holds the class's turn. */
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
