package io.github.kbroker.spring;

import io.github.kbroker.Kbroker;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.images.builder.Transferable;

/**
 * A broker for Spring Boot's {@code @ServiceConnection}, which accepts only containers. It only extends their class: it
 * needs no Docker, and its broker is already running.
 *
 * <p>So it rejects the inherited options that would change the broker or its surroundings, when it is started or used.
 * Options that only tell Docker how to start a container, such as timeouts, labels and reuse, are accepted.
 */
public final class KbrokerContainer extends GenericContainer<KbrokerContainer> {
  private static final String NAME = "kbroker:kafka";
  private static final String USE_FLAGS = "Pass flags instead, as in new KbrokerContainer(Kbroker.shared("
      + "List.of(\"orders\"), List.of(\"--set=num.partitions=32\")))";
  private static final String USE_LOCALHOST = "Clients connect to getBootstrapServers(), on this machine";
  private static final String USE_PATHS = "The broker reads this machine's files, so name them in its flags";

  private final Kbroker kafka;
  private final Object initialImage = getImage();
  /** Libraries can register modifiers for all containers. */
  private final int initialModifiers = getCreateContainerCmdModifiers().size();
  /** The superclass doesn't reveal these files. */
  private boolean hasTransferables;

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
    checkOptions();
    return kafka;
  }

  public String getBootstrapServers() {
    return kbroker().bootstrap();
  }

  /** Only checks the options, because the broker is already running. */
  @Override
  public void start() {
    checkOptions();
  }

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
  public KbrokerContainer withCopyToContainer(Transferable content, String path) {
    hasTransferables = true;
    return this;
  }

  @Override
  public String toString() {
    return kafka.toString();
  }

  /** Looks at the resulting state, because most options have several methods. */
  @SuppressWarnings("deprecation") // links
  private void checkOptions() {
    rejectIf(!getEnvMap().isEmpty(), "the variables " + getEnvMap().keySet(), USE_FLAGS);
    rejectIf(getCommandParts() != null && getCommandParts().length > 0, "a command", USE_FLAGS);
    rejectIf(getImage() != initialImage, "another image", "Use KbrokerOptions.withKafkaVersion instead");
    rejectIf(getCreateContainerCmdModifiers().size() != initialModifiers, "a CreateContainerCmd modifier", USE_FLAGS);

    rejectIf(!getExposedPorts().isEmpty() || !getPortBindings().isEmpty(), "ports", USE_LOCALHOST);
    rejectIf(getNetwork() != null || getNetworkMode() != null, "a network", USE_LOCALHOST);
    rejectIf(!getExtraHosts().isEmpty() || !getLinkedContainers().isEmpty(), "hosts or links", USE_LOCALHOST);

    rejectIf(!getBinds().isEmpty() || !getVolumesFroms().isEmpty(), "volumes", USE_PATHS);
    rejectIf(hasTransferables || !getCopyToFileContainerPathMap().isEmpty(), "copied files", USE_PATHS);

    rejectIf(!getLogConsumers().isEmpty(), "a log consumer", "The broker logs to this process's standard error");
    rejectIf(!getDependencies().isEmpty(), "dependsOn", "Start the other containers yourself");
  }

  private static void rejectIf(boolean isSet, String option, String remedy) {
    if (!isSet) return;
    throw new UnsupportedOperationException("KbrokerContainer can't apply " + option + ", because its broker is "
        + "already running, and not in a container. " + remedy);
  }
}
