package io.github.kbroker.spring;

import io.github.kbroker.Kbroker;
import org.testcontainers.containers.GenericContainer;

/**
 * A broker for Spring Boot's {@code @ServiceConnection}, which accepts only containers. It only extends their class: it
 * needs no Docker, and only the methods that it overrides work.
 */
public final class KbrokerContainer extends GenericContainer<KbrokerContainer> {
  private static final String NAME = "kbroker:kafka";

  private final Kbroker kafka;

  /** Represents the shared broker with these topics, which a {@code @KbrokerTest} with the same ones resets. */
  public KbrokerContainer(String... topics) {
    this(Kbroker.shared(topics));
  }

  /** Represents any broker or cluster, such as a KbrokerExtension. */
  public KbrokerContainer(Kbroker kafka) {
    super(NAME);
    this.kafka = kafka;
  }

  public Kbroker kbroker() {
    return kafka;
  }

  public String getBootstrapServers() {
    return kafka.bootstrap();
  }

  /** Does nothing, because the broker is already running. */
  @Override
  public void start() {}

  /** Does nothing, because other tests may share the broker. */
  @Override
  public void stop() {}

  @Override
  public boolean isRunning() {
    return true;
  }

  @Override
  public String getDockerImageName() {
    return NAME;
  }

  @Override
  public String toString() {
    return kafka.toString();
  }
}
