package io.github.kbroker;

import java.time.Duration;

/** The broker's clock while it is stopped. */
public final class FrozenClock implements AutoCloseable {
  private final Kbroker kafka;

  FrozenClock(Kbroker kafka) {
    this.kafka = kafka;
  }

  /** The same as {@link Kbroker#advance}. */
  public Due advance(Duration by) {
    return kafka.advance(by);
  }

  /** Restarts the clock at the system time. */
  @Override
  public void close() {
    kafka.call("POST", "/clock", Json.object("reset", true));
  }
}
