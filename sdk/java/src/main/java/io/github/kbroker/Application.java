package io.github.kbroker;

import java.util.List;

/** Internal: an application that a framework has connected to a broker, and keeps running for later test classes. */
public abstract class Application {
  /** A listener's consumers in a group. {@code topics} is empty if it is unknown, as with a pattern. */
  public record Listener(String group, int members, List<String> topics) {}

  private final Kbroker kafka;

  protected Application(Kbroker kafka) {
    this.kafka = kafka;
  }

  /** Reports whether the framework gives this application to a test class. */
  protected abstract boolean serves(Class<?> test);

  /** Stops the consumers that are running. */
  protected abstract void stopConsumers();

  /** Starts the consumers that {@link #stopConsumers} has stopped, and reports whether there were any. */
  protected abstract boolean restartConsumers();

  /** The running listeners that have a group. */
  protected abstract List<Listener> listeners();

  /** The framework is about to start it, or to restart it. */
  protected final void starting() {
    kafka.endpoint.turns.resetIfUsed(kafka);
  }

  protected final void started() {
    kafka.endpoint.turns.applications.add(this);
  }

  /** A test of this class is about to use it. Concurrent tests all wait for its consumers. */
  protected final synchronized void using(Class<?> test) {
    kafka.endpoint.turns.applications.restartForOtherRunner(test, kafka);
  }

  /** The framework is about to stop it. */
  protected final void stopping() {
    kafka.endpoint.turns.applications.remove(this);
  }
}
