package io.github.kbroker.kafkatests;

/**
 * Thrown when a test asks for something that only a Kafka server in its JVM has. It is an Error, so that the loops in
 * which Kafka's tests wait for a condition don't retry it.
 */
public final class NeedsKafkaServer extends Error {
  private static final long serialVersionUID = 1;

  public NeedsKafkaServer(String what) {
    super("needs " + what);
    Attempt.current().fail(this); // even if the test catches it
  }
}
