package io.github.kbroker;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.kbroker.spring.KbrokerContainer;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import org.junit.jupiter.api.Test;
import org.testcontainers.containers.BindMode;
import org.testcontainers.containers.Network;
import org.testcontainers.images.builder.Transferable;
import org.testcontainers.utility.MountableFile;

class KbrokerContainerTest {
  @Test
  void rejectsOptionsThatItCannotApply() {
    assertRejected("KAFKA_NUM_PARTITIONS", c -> c.withEnv("KAFKA_NUM_PARTITIONS", "32"));
    assertRejected("--set=num.partitions", c -> c.setEnv(List.of("KAFKA_NUM_PARTITIONS=32")));
    assertRejected("command", c -> c.withCommand("start"));
    assertRejected("image", c -> c.setDockerImageName("apache/kafka:3.9.0"));
    assertRejected("modifier", c -> c.withCreateContainerCmdModifier(command -> command.withHostName("kafka")));
    assertRejected("ports", c -> c.withExposedPorts(9092));
    assertRejected("ports", c -> c.setPortBindings(List.of("9092:9092")));
    assertRejected("network", c -> c.withNetwork(Network.SHARED));
    assertRejected("network", c -> c.withNetworkMode("host"));
    assertRejected("hosts", c -> c.withExtraHost("kafka", "127.0.0.1"));
    assertRejected("volumes", c -> c.withFileSystemBind("pom.xml", "/pom.xml", BindMode.READ_ONLY));
    assertRejected("files", c -> c.withCopyFileToContainer(MountableFile.forHostPath("pom.xml"), "/pom.xml"));
    assertRejected("files", c -> c.withCopyToContainer(Transferable.of("text"), "/file"));
    assertRejected("log consumer", c -> c.withLogConsumer(frame -> {}));
    assertRejected("dependsOn", c -> c.dependsOn(new KbrokerContainer()));
  }

  @Test
  void acceptsOptionsThatOnlyConcernDocker() {
    KbrokerContainer container = new KbrokerContainer().withReuse(true).withLabel("team", "billing")
        .withStartupTimeout(Duration.ofMinutes(1)).withStartupAttempts(3);
    container.start();
    assertEquals(Kbroker.shared().bootstrap(), container.getBootstrapServers());
  }

  @Test
  void takesPropertiesAsItsErrorMessageSays() {
    Kbroker kafka = new KbrokerContainer(Kbroker.shared(List.of("orders"), List.of("--set=num.partitions=32")))
        .kbroker();
    assertEquals(32, ((List<?>) ((Map<?, ?>) kafka.call("GET", "/topics/orders", null)).get("partitions")).size());
  }

  private static void assertRejected(String partOfMessage, Consumer<KbrokerContainer> option) {
    KbrokerContainer container = new KbrokerContainer();
    option.accept(container);
    String message = assertThrows(UnsupportedOperationException.class, container::start, partOfMessage).getMessage();
    assertTrue(message.contains(partOfMessage), partOfMessage + " is missing in: " + message);
    assertThrows(UnsupportedOperationException.class, container::getBootstrapServers, partOfMessage);
  }
}
