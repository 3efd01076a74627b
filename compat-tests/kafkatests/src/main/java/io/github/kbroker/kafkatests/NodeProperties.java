package io.github.kbroker.kafkatests;

import java.net.URL;
import java.util.Locale;
import java.util.Map;
import java.util.TreeMap;
import java.util.stream.Stream;
import org.apache.kafka.common.test.JaasUtils;
import org.apache.kafka.common.test.TestKitNode;
import org.apache.kafka.common.test.TestKitNodes;

/** Translates the cluster that a test has declared into the Kafka properties of kbroker's nodes. */
record NodeProperties(TestKitNodes declared, Map<String, String> shared) {
  /** Kafka's defaults, where kbroker has others, and the cleaner's buffer that Kafka's test kit sets. */
  private static final Map<String, String> DEFAULTS = Map.of(
      "auto.create.topics.enable", "true",
      "min.insync.replicas", "1",
      "log.cleaner.dedupe.buffer.size", "2097152");

  Map<String, String> ofBroker(TestKitNode broker, int port) {
    Map<String, String> properties = isStandalone() ? ofControllers() : common();
    String listener = declared.brokerListenerName().value();
    if (usesSasl()) {
      properties.put("listener.name." + listener.toLowerCase(Locale.ROOT) + ".plain.sasl.jaas.config", saslUsers());
    }
    properties.putAll(broker.propertyOverrides());

    properties.put("node.id", Integer.toString(broker.id()));
    properties.put("log.dirs", String.join(",", broker.logDataDirectories()));
    properties.put("listeners", listener + "://localhost:" + port);
    properties.put("inter.broker.listener.name", listener);
    properties.put("listener.security.protocol.map",
        "CONTROLLER:PLAINTEXT," + listener + ":" + declared.brokerListenerProtocol().name);
    return properties;
  }

  Map<String, String> ofController(int id) {
    Map<String, String> properties = ofControllers();
    properties.keySet().removeIf(name -> name.contains("listener") || name.equals("broker.id"));
    properties.put("node.id", Integer.toString(id));
    properties.put("process.roles", "controller");
    properties.put("log.dirs", declared.baseDirectory() + "/kbroker-controller-" + id);
    return properties;
  }

  /** A single broker is its own controller. */
  boolean isStandalone() {
    return declared.brokerNodes().size() == 1;
  }

  boolean usesSasl() {
    return declared.brokerListenerProtocol().name.startsWith("SASL");
  }

  /** Throws if a property names a class of the tests, which a Kafka server would load as a plug-in. */
  static void rejectPlugIns(Map<String, String> properties) {
    properties.forEach((name, value) -> {
      if (Stream.of(value.split(",")).anyMatch(NodeProperties::isClassOfTests)) {
        throw new NeedsKafkaServer("a Java plug-in for " + name);
      }
    });
  }

  private static boolean isClassOfTests(String name) {
    URL location = ClassLoader.getSystemResource(name.strip().replace('.', '/') + ".class");
    return location != null && location.getPath().contains("-test.jar!");
  }

  private Map<String, String> ofControllers() {
    Map<String, String> properties = common();
    // Only the controllers get Kafka's default of 1, because their value applies if the broker has none.
    properties.putIfAbsent("default.replication.factor", "1");
    properties.putAll(declared.controllerNodes().get(declared.controllerNodes().firstKey()).propertyOverrides());
    return properties;
  }

  private Map<String, String> common() {
    Map<String, String> properties = new TreeMap<>(DEFAULTS);
    if (usesSasl()) {
      properties.put("sasl.enabled.mechanisms", "PLAIN");
      properties.put("sasl.mechanism.inter.broker.protocol", "PLAIN");
      properties.put("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
      properties.put("super.users", "User:" + JaasUtils.KAFKA_PLAIN_ADMIN);
    }
    properties.putAll(shared);
    return properties;
  }

  private static String saslUsers() {
    return "org.apache.kafka.common.security.plain.PlainLoginModule required user_%s=\"%s\" user_%s=\"%s\";".formatted(
        JaasUtils.KAFKA_PLAIN_ADMIN, JaasUtils.KAFKA_PLAIN_ADMIN_PASSWORD,
        JaasUtils.KAFKA_PLAIN_USER1, JaasUtils.KAFKA_PLAIN_USER1_PASSWORD);
  }
}
