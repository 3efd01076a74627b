package io.github.kbroker.kafkatests;

import java.io.File;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.function.BooleanSupplier;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.FeatureUpdate;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.MetadataRequest;
import org.apache.kafka.common.requests.MetadataResponse;
import org.apache.kafka.common.test.TestKitNodes;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.server.common.Feature;

/** The kbroker processes of one test: a standalone broker, or several brokers with dedicated controllers. */
public final class Cluster {
  /** With fewer controllers, kbroker would make brokers voters, and a test couldn't stop most of its brokers. */
  private static final int CONTROLLERS = 3;
  private static final int FIRST_CONTROLLER_ID = 3000;

  private static final Duration WAIT_TIMEOUT = Duration.ofSeconds(60);
  private static final int POLL_INTERVAL_MILLIS = 25;

  final TestKitNodes declared;
  final List<Node> brokers = new ArrayList<>();

  private final List<Node> controllers = new ArrayList<>();
  private final NodeProperties properties;

  /** The shared properties apply to all nodes. */
  public Cluster(TestKitNodes declared, Map<String, String> shared) {
    if (declared.brokerNodes().isEmpty()) throw new NeedsKafkaServer("Kafka's controllers, as it has no brokers");
    this.declared = declared;
    this.properties = new NodeProperties(declared, shared);
    declared.brokerNodes().forEach((id, declaration) -> {
      Node broker = new Node(id);
      broker.properties.putAll(properties.ofBroker(declaration, broker.clientPort));
      brokers.add(broker);
    });
    if (!properties.isStandalone()) addControllers();
  }

  public void start() throws IOException, InterruptedException, ExecutionException {
    nodes().forEach(node -> NodeProperties.rejectPlugIns(node.properties));
    Attempt.current().startedClusters.add(this);
    for (List<Node> group : List.of(controllers, brokers)) {
      for (Node node : group) node.launch();
      for (Node node : group) node.awaitReady();
    }
    awaitAllBrokersListed();
    lowerFeatureLevels();
  }

  public void awaitAllBrokersListed() throws InterruptedException {
    for (Node broker : brokers) {
      await("broker " + broker.id + " lists all brokers", () -> metadata(broker).brokers().size() == brokers.size());
    }
  }

  public String bootstrapServers() {
    return brokers.stream().map(broker -> "localhost:" + broker.clientPort).collect(Collectors.joining(","));
  }

  /** Kills the processes, and deletes their data. It may be called more than once. */
  public void close() throws IOException {
    nodes().forEach(Node::kill);
    Utils.delete(new File(declared.baseDirectory()));
  }

  /** Returns the metadata of all topics, as this broker sees it. If it is stopped, another broker responds. */
  MetadataResponse metadata(Node broker) {
    return (MetadataResponse) send(broker, MetadataRequest.Builder.allTopics().build());
  }

  AbstractResponse send(Node preferred, AbstractRequest request) {
    Node broker = Stream.concat(Stream.of(preferred), brokers.stream()).filter(Node::isStarted).findFirst()
        .orElseThrow(() -> new NeedsKafkaServer("the metadata of a cluster whose brokers are all stopped"));
    try (BrokerConnection connection = new BrokerConnection(broker.clientPort)) {
      if (properties.usesSasl()) connection.authenticateAsAdmin();
      return connection.send(request);
    } catch (IOException e) {
      throw new UncheckedIOException(request.apiKey() + " request to broker " + broker.id, e);
    }
  }

  static void await(String description, BooleanSupplier condition) throws InterruptedException {
    Instant deadline = Instant.now().plus(WAIT_TIMEOUT);
    while (!condition.getAsBoolean()) {
      if (Instant.now().isAfter(deadline)) throw new IllegalStateException("timed out waiting until " + description);
      Thread.sleep(POLL_INTERVAL_MILLIS);
    }
  }

  private List<Node> nodes() {
    return Stream.concat(brokers.stream(), controllers.stream()).toList();
  }

  private void addControllers() {
    for (int id = FIRST_CONTROLLER_ID; id < FIRST_CONTROLLER_ID + CONTROLLERS; id++) {
      Node controller = new Node(id);
      controller.properties.putAll(properties.ofController(id));
      controller.addFlags("--bootstrap-expect=" + CONTROLLERS);
      controllers.add(controller);
    }

    Map<Node, String> gossip = new HashMap<>();
    nodes().forEach(node -> gossip.put(node, "127.0.0.1:" + Ports.next()));
    String seeds = controllers.stream().map(gossip::get).collect(Collectors.joining(","));
    for (Node node : nodes()) {
      node.addFlags("--gossip=" + gossip.get(node), "--internal=127.0.0.1:" + Ports.next(), "--join=" + seeds,
          "--cluster-key=key-of-" + declared.clusterId());
    }
  }

  /** Kafka's kit formats the cluster with the test's feature levels. kbroker starts with the latest ones. */
  private void lowerFeatureLevels() throws InterruptedException, ExecutionException {
    Map<String, FeatureUpdate> updates = new HashMap<>();
    for (Feature feature : Feature.PRODUCTION_FEATURES) {
      short level = declared.bootstrapMetadata().featureLevel(feature.featureName());
      if (feature != Feature.KRAFT_VERSION && level < feature.latestProduction()) {
        updates.put(feature.featureName(), new FeatureUpdate(level, FeatureUpdate.UpgradeType.SAFE_DOWNGRADE));
      }
    }
    if (updates.isEmpty()) return;
    try (Admin admin = Admin.create(Map.of("bootstrap.servers", bootstrapServers()))) {
      admin.updateFeatures(updates).all().get();
    }
  }
}
