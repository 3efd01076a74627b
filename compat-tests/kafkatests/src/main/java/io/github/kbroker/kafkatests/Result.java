package io.github.kbroker.kafkatests;

/**
 * How an attempt at a test ended.
 *
 * @param problem why the test failed, in one line; otherwise empty
 */
record Result(KafkaTest test, Outcome outcome, String problem) {
  enum Outcome {
    PASSED,
    FAILED,
    /** Kafka has disabled the test, or its assumptions don't hold. */
    SKIPPED
  }
}
