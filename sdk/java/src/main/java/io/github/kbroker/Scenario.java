package io.github.kbroker;

import java.util.Locale;

/** A situation that Kafka produces in production. */
public enum Scenario {
  /** A member loses its partitions as it commits, and the records are delivered again. */
  REDELIVERY,
  /** A rebalance begins between a member's first records and its commit, and some partitions leave it for a while. */
  REBALANCE,
  /** A transaction marker follows the test's records. */
  OFFSET_GAPS,
  /** The first partition that the test writes to reaches consumers after the others. */
  LATE_PARTITION,
  /** One batch of the service is rejected with an error that clients don't retry. */
  REJECTED_BATCH;

  /** The name in the control API, such as {@code offset-gaps}. */
  @Override
  public String toString() {
    return name().toLowerCase(Locale.ROOT).replace('_', '-');
  }
}
