package io.github.kbroker.kafkatests;

import java.io.File;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;
import kafka.server.BrokerServer;
import kafka.server.ControllerServer;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponseTopic;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.apache.kafka.metadata.LeaderRecoveryState;
import org.apache.kafka.raft.LogOffsetMetadata;
import org.mockito.MockMakers;
import org.mockito.Mockito;
import org.mockito.stubbing.Answer;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Stands in for the server objects through which Kafka's tests stop brokers, find ports and wait for metadata. A call
 * is named by its path, such as "broker.metadataCache.numPartitions". A call without an answer here throws
 * {@link NeedsKafkaServer}.
 */
public final class ServerStubs {
  /** The calls that return another stub. */
  private static final Set<String> PARTS = Set.of(
      "broker.dataPlaneRequestProcessor", "broker.groupCoordinator", "broker.logManager", "broker.metadataCache",
      "broker.replicaManager", "broker.sharedServer", "broker.sharedServer.loader", "broker.socketServer",
      "controller.controller", "controller.raftManager", "controller.raftManager.raftLog");

  /**
   * The longest backoff of a client, with its jitter. Kafka's kit keeps a broker's port open during a restart, so tests
   * that restart their only broker assume that its clients aren't backing off afterwards.
   */
  private static final int RECONNECT_MILLIS = 1200;

  private final Cluster cluster;
  private final Map<Integer, BrokerServer> brokers = new TreeMap<>();
  private final Map<Integer, ControllerServer> controllers = new TreeMap<>();
  private final Map<Node, KafkaConfig> configs = new HashMap<>();

  public ServerStubs(Cluster cluster) {
    this.cluster = cluster;
    for (Node broker : cluster.brokers) {
      brokers.put(broker.id, part(BrokerServer.class, "broker", broker));
    }
    for (int id : cluster.declared.controllerNodes().keySet()) {
      // kbroker's controllers don't serve Kafka's protocol, so a broker responds for them.
      controllers.put(id, part(ControllerServer.class, "controller", cluster.brokers.get(0)));
    }
  }

  public Map<Integer, BrokerServer> brokers() {
    return brokers;
  }

  public Map<Integer, ControllerServer> controllers() {
    return controllers;
  }

  private <T> T part(Class<T> type, String path, Node node) {
    return stub(type, invocation -> {
      String call = path + "." + invocation.getMethod().getName();
      if (PARTS.contains(call)) return part(invocation.getMethod().getReturnType(), call, node);
      return answer(call, invocation.getArguments(), node);
    });
  }

  static <T> T stub(Class<T> type, Answer<Object> answer) {
    // The inline mock maker is slow, but only it can mock a final class.
    String maker = Modifier.isFinal(type.getModifiers()) ? MockMakers.INLINE : MockMakers.SUBCLASS;
    return Mockito.mock(type, Mockito.withSettings().mockMaker(maker).stubOnly().defaultAnswer(invocation ->
        invocation.getMethod().getName().equals("toString") ? type.getSimpleName() : answer.answer(invocation)));
  }

  private Object answer(String call, Object[] arguments, Node node) throws Exception {
    return switch (call) {
      // The process and its settings.
      case "broker.startup" -> {
        node.launch();
        node.awaitReady();
        if (cluster.brokers.size() == 1) Thread.sleep(RECONNECT_MILLIS);
        yield null;
      }
      case "broker.shutdown", "broker.awaitShutdown" -> {
        node.stop();
        yield null;
      }
      case "broker.isShutdown" -> !node.isStarted();
      case "broker.brokerState" -> node.isStarted() ? BrokerState.RUNNING : BrokerState.SHUTTING_DOWN;
      case "broker.boundPort", "broker.socketServer.boundPort" -> node.clientPort;
      case "broker.config", "broker.socketServer.config" -> configOf(node);
      case "broker.replicaManager.localBrokerId", "broker.dataPlaneRequestProcessor.brokerId" -> node.id;
      case "broker.logManager.liveLogDirs" ->
          CollectionConverters.asScala(configOf(node).logDirs().stream().map(File::new).toList()).toSeq();

      // What the broker reports about its replicas.
      case "broker.logManager.getLog" -> new ReplicaStubs(cluster, node, (TopicPartition) arguments[0]).log();
      case "broker.replicaManager.onlinePartition" ->
          new ReplicaStubs(cluster, node, (TopicPartition) arguments[0]).partition();

      // What the broker reports in a Metadata response.
      case "broker.clusterId", "controller.clusterId" -> cluster.metadata(node).clusterId();
      case "broker.metadataCache.getAliveBrokerNodes" -> new ArrayList<>(cluster.metadata(node).brokers());
      case "broker.metadataCache.hasAliveBroker" -> cluster.metadata(node).brokersById().containsKey(arguments[0]);
      case "broker.metadataCache.contains" -> topic(node, arguments[0]).isPresent();
      case "broker.metadataCache.numPartitions" -> topic(node, arguments[0]).map(topic -> topic.partitions().size());
      case "broker.metadataCache.getTopicId" ->
          topic(node, arguments[0]).map(MetadataResponseTopic::topicId).orElse(Uuid.ZERO_UUID);
      case "broker.metadataCache.getLeaderAndIsr" ->
          topic(node, arguments[0]).flatMap(topic -> leaderAndIsr(topic, (Integer) arguments[1]));
      case "controller.controller.findAllTopicIds" -> CompletableFuture.completedFuture(
          cluster.metadata(node).data().topics().stream()
              .collect(Collectors.toMap(MetadataResponseTopic::name, MetadataResponseTopic::topicId)));

      default -> answerForSetup(call);
    };
  }

  /** Answers the calls with which Kafka's helpers prepare a test, or wait for a server's internal state. */
  private static Object answerForSetup(String call) {
    return switch (call) {
      // The configs with which tests create __consumer_offsets.
      case "broker.groupCoordinator.groupMetadataTopicConfigs" -> Utils.mkProperties(
          Map.of("cleanup.policy", "compact", "compression.type", "producer", "segment.bytes", "104857600"));
      case "broker.dataPlaneRequestProcessor.isConsumerGroupProtocolEnabled" -> true;
      case "broker.logManager.getLog$default$2" -> false; // Scala's default of the argument isFuture

      // These end the wait for a broker to catch up with the controller.
      case "broker.sharedServer.loader.lastAppliedOffset" -> Long.MAX_VALUE;
      case "controller.raftManager.raftLog.endOffset" -> new LogOffsetMetadata(0);

      // This ends the wait for new ACLs. Anywhere else, a test would check the stub instead of the broker.
      case "broker.authorizerPlugin", "controller.authorizerPlugin" -> onlyIn("waitAcls", call, scala.Option.empty());

      default -> throw new NeedsKafkaServer(call);
    };
  }

  private static Object onlyIn(String helper, String call, Object answer) {
    boolean isCaller = StackWalker.getInstance().walk(frames -> frames.anyMatch(f -> f.getMethodName().equals(helper)));
    if (!isCaller) throw new NeedsKafkaServer(call);
    return answer;
  }

  /** Returns the settings that the broker was started with. Kafka's parser insists on a controller. */
  private synchronized KafkaConfig configOf(Node node) {
    return configs.computeIfAbsent(node, unused -> {
      Map<String, String> properties = new HashMap<>(node.properties);
      properties.put("process.roles", "broker");
      properties.put("controller.listener.names", "CONTROLLER");
      properties.put("controller.quorum.voters", "3000@localhost:0");
      properties.put("unstable.api.versions.enable", "false"); // tests derive the versions to try from it
      return new KafkaConfig(properties, false);
    });
  }

  private Optional<MetadataResponseTopic> topic(Node node, Object name) {
    if (!(name instanceof String topic)) throw new NeedsKafkaServer("broker.metadataCache");
    return Optional.ofNullable(cluster.metadata(node).data().topics().find(topic));
  }

  private static Optional<LeaderAndIsr> leaderAndIsr(MetadataResponseTopic topic, int index) {
    return topic.partitions().stream().filter(partition -> partition.partitionIndex() == index).findAny()
        .map(p -> new LeaderAndIsr(p.leaderId(), p.leaderEpoch(), p.isrNodes(), LeaderRecoveryState.RECOVERED, 0));
  }
}
