package io.github.kbroker;

import static org.springframework.test.util.ReflectionTestUtils.getField;
import static org.springframework.test.util.ReflectionTestUtils.invokeMethod;
import static org.springframework.test.util.ReflectionTestUtils.setField;

import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;

/** Internal: the methods that the rewritten broker classes call. Each takes Spring's broker object first. */
public final class EmbeddedBroker {
  private static final String BROKERS_PROPERTY = "spring.embedded.kafka.brokers";
  private static final String ZOOKEEPER_PROPERTY = "spring.embedded.zookeeper.connect";

  private static final Map<Object, EmbeddedBroker> RUNNING = new ConcurrentHashMap<>();

  private final Endpoint process;
  /** The process's own broker, or a cluster in it. */
  private final Kbroker kafka;

  private EmbeddedBroker(EmbeddedSettings settings) {
    process = Endpoint.launch(settings.processOptions());
    try {
      kafka = new Kbroker(settings.count() == 1
          ? process
          : process.cluster(settings.count(), KbrokerOptions.of(), settings.clusterFields()));
    } catch (AssertionError e) {
      process.stop();
      throw new IllegalStateException("kbroker failed to start: " + e.getMessage(), e);
    }
  }

  public static synchronized void afterPropertiesSet(Object spring) {
    if (RUNNING.containsKey(spring)) return; // it is called again when the broker becomes a bean
    EmbeddedSettings settings = EmbeddedSettings.of(spring);
    EmbeddedBroker broker = new EmbeddedBroker(settings);
    RUNNING.put(spring, broker);
    try {
      for (Object topic : (Set<?>) getField(spring, "topics")) {
        broker.kafka.call("POST", "/topics",
            Map.of("name", topic, "partitions", settings.partitions(), "replicas", settings.count()));
      }
    } catch (AssertionError e) {
      destroy(spring);
      throw new IllegalStateException("failed to create the topics of @EmbeddedKafka: " + e.getMessage(), e);
    }
    int[] ports = Stream.of(broker.kafka.bootstrap().split(",")).mapToInt(EmbeddedSettings::portOf).toArray();
    setField(spring, "kafkaPorts", ports);
    String bootstrap = getBrokersAsString(spring);
    addressProperties(spring).forEach(name -> System.setProperty(name, bootstrap));
    if (!settings.kraft()) {
      // Old configurations still have this placeholder, though no client connects to it.
      String zookeeper = "127.0.0.1:" + getField(spring, "zkPort");
      setField(spring, "zkConnect", zookeeper);
      System.setProperty(ZOOKEEPER_PROPERTY, zookeeper);
    }
    System.out.println("kbroker serves @EmbeddedKafka at " + bootstrap + "; console: " + broker.kafka.url());
  }

  public static void destroy(Object spring) {
    EmbeddedBroker broker = RUNNING.remove(spring);
    if (broker == null) return;
    // As in Spring, only the brokers with ZooKeeper remove their properties.
    if (!EmbeddedSettings.isKraft(spring)) {
      addressProperties(spring).forEach(name -> System.getProperties().remove(name, getBrokersAsString(spring)));
    }
    broker.process.stop();
  }

  /** A broker that isn't running has its configured ports, or those that it last had. */
  public static String getBrokersAsString(Object spring) {
    String host = EmbeddedSettings.hostOf(spring);
    int[] ports = (int[]) getField(spring, "kafkaPorts");
    return String.join(",", Arrays.stream(ports).mapToObj(port -> host + ":" + port).toList());
  }

  public static Object getBrokerAddress(Object spring, int index) {
    Object[] all = invokeMethod(spring, "getBrokerAddresses");
    return all[index];
  }

  public static void bounce(Object spring, Object address) {
    int[] ports = (int[]) getField(spring, "kafkaPorts");
    for (int index = 0; index < ports.length; index++) {
      if (ports[index] == EmbeddedSettings.portOf(address.toString())) apply(spring, index, Kbroker.Action.STOP);
    }
  }

  public static void restart(Object spring, int index) {
    apply(spring, index, Kbroker.Action.START);
  }

  public static Object reject(String method) {
    throw new UnsupportedOperationException(method + " returns a part of Kafka's server, but kbroker serves this test. "
        + "Use an admin client, or remove the dependency kbroker-embedded-kafka");
  }

  static List<Kbroker> running() {
    return RUNNING.values().stream().map(broker -> broker.kafka).toList();
  }

  private static void apply(Object spring, int index, Kbroker.Action action) {
    Kbroker kafka = Objects.requireNonNull(RUNNING.get(spring), "the embedded broker isn't running").kafka;
    kafka.broker(Json.integer(Json.maps(kafka.call("GET", "/brokers", null)).get(index), "id"), action);
  }

  /** The system properties that hold the bootstrap servers. */
  private static List<String> addressProperties(Object spring) {
    return List.of(BROKERS_PROPERTY, Objects.requireNonNullElse((String) getField(spring, "brokerListProperty"),
        System.getProperty(BROKERS_PROPERTY + ".property", BROKERS_PROPERTY)));
  }
}
