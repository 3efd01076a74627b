package org.apache.kafka.common.test;

import io.github.kbroker.kafkatests.Cluster;
import io.github.kbroker.kafkatests.NeedsKafkaServer;
import io.github.kbroker.kafkatests.ServerStubs;
import java.io.IOException;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import kafka.server.BrokerServer;
import kafka.server.ControllerServer;

/**
 * Replaces the class of this name in Kafka's jars, which starts the cluster of each test. It has the methods that
 * Kafka's JUnit extension calls, and starts kbroker processes.
 */
public final class KafkaClusterTestKit implements AutoCloseable {
  public static final class Builder {
    private final TestKitNodes nodes;
    private final Map<String, String> properties = new HashMap<>();

    public Builder(TestKitNodes nodes) {
      this.nodes = nodes;
    }

    public Builder setConfigProp(String name, Object value) {
      properties.put(name, String.valueOf(value));
      return this;
    }

    public Builder setStandalone(boolean standalone) {
      if (standalone) throw new NeedsKafkaServer("a dynamic quorum of Kafka's controllers");
      return this;
    }

    public KafkaClusterTestKit build() {
      return new KafkaClusterTestKit(new Cluster(nodes, properties));
    }
  }

  private final Cluster cluster;
  private final ServerStubs stubs;
  /** Kafka's servers would report their internal errors here. */
  private final MockFaultHandler faults = new MockFaultHandler("unused");

  private KafkaClusterTestKit(Cluster cluster) {
    this.cluster = cluster;
    this.stubs = new ServerStubs(cluster);
  }

  /** Does nothing, because kbroker formats its directories when it first starts. */
  public void format() {}

  public void startup() throws IOException, ExecutionException, InterruptedException {
    cluster.start();
  }

  public void waitForReadyBrokers() throws InterruptedException {
    cluster.awaitAllBrokersListed();
  }

  @Override
  public void close() throws IOException {
    cluster.close();
  }

  public String bootstrapServers() {
    return cluster.bootstrapServers();
  }

  public String bootstrapControllers() {
    throw new NeedsKafkaServer("the address of Kafka's controllers");
  }

  public Map<Integer, BrokerServer> brokers() {
    return stubs.brokers();
  }

  public Map<Integer, ControllerServer> controllers() {
    return stubs.controllers();
  }

  public MockFaultHandler fatalFaultHandler() {
    return faults;
  }

  public MockFaultHandler nonFatalFaultHandler() {
    return faults;
  }
}
