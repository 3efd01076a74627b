package io.github.kbroker;

import static org.springframework.test.util.ReflectionTestUtils.getField;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;

/**
 * What a test has asked of Spring's broker, in kbroker's terms.
 *
 * @param ports one for each broker; 0 means a free port
 */
record EmbeddedSettings(boolean kraft, List<Integer> ports, int partitions, Map<String, String> properties) {
  /** The data stays in memory. */
  private static final Set<String> DIRECTORIES = Set.of("log.dir", "log.dirs", "metadata.log.dir");
  private static final String ONE_PLAIN_LISTENER = "(?i)PLAINTEXT://(localhost|127\\.0\\.0\\.1):\\d+";

  static EmbeddedSettings of(Object spring) {
    boolean kraft = isKraft(spring);
    List<Integer> ports = new ArrayList<>(Arrays.stream((int[]) getField(spring, "kafkaPorts")).boxed().toList());
    int partitions = (Integer) getField(spring, "partitionsPerTopic");
    Map<String, String> properties = new TreeMap<>(Map.of("num.partitions", "" + partitions,
        "default.replication.factor", "" + (kraft ? 1 : ports.size()), "min.insync.replicas", "1"));
    ((Map<?, ?>) getField(spring, "brokerProperties")).forEach((name, value) ->
        properties.put(name.toString(), value.toString().strip()));
    properties.keySet().removeAll(DIRECTORIES);

    String listeners = properties.getOrDefault("listeners", "");
    if (listeners.matches(ONE_PLAIN_LISTENER)) {
      ports.set(0, portOf(properties.remove("listeners")));
    } else if (kraft && listeners.contains("CONTROLLER:")) { // Kafka's test kit defines these names
      properties.putIfAbsent("controller.listener.names", "CONTROLLER");
      properties.putIfAbsent("listener.security.protocol.map",
          "PLAINTEXT:PLAINTEXT,EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT");
    }
    // Kafka ignores the property port, and with KRaft all fixed ports, so two cached contexts may name the same one.
    if (kraft) ports.replaceAll(EmbeddedSettings::ifFree);
    String port = properties.remove("port");
    if (ports.get(0) == 0 && port != null && port.matches("\\d{1,5}")) ports.set(0, ifFree(Integer.parseInt(port)));
    return new EmbeddedSettings(kraft, ports, partitions, properties);
  }

  static boolean isKraft(Object spring) {
    return Arrays.stream(spring.getClass().getMethods()).noneMatch(method -> method.getName().equals("zkPort"));
  }

  /** The host in the addresses that Spring's broker reports. */
  static String hostOf(Object spring) {
    return isKraft(spring) ? "localhost" : "127.0.0.1";
  }

  static int portOf(String address) {
    return Integer.parseInt(address.substring(address.lastIndexOf(':') + 1));
  }

  int count() {
    return ports.size();
  }

  /** Several brokers run as a cluster inside a process with the default options. */
  KbrokerOptions processOptions() {
    if (count() > 1) return KbrokerOptions.of();
    List<String> flags = new ArrayList<>();
    if (!properties.containsKey("listeners")) flags.add("--listen=localhost:" + ports.get(0));
    if (!properties.containsKey("broker.id") && !properties.containsKey("node.id")) flags.add("--node-id=0");
    properties.forEach((name, value) -> flags.add("--override=" + name + "=" + value));
    return KbrokerOptions.of().withFlags(flags.toArray(String[]::new));
  }

  Map<String, Object> clusterFields() {
    return Map.of("ports", ports, "idsFromZero", true, "override", properties);
  }

  private static int ifFree(int port) {
    try (ServerSocket probe = new ServerSocket(port, 1, InetAddress.getLoopbackAddress())) {
      return port;
    } catch (IOException e) {
      System.out.println("kbroker: port " + port + " is in use, so @EmbeddedKafka gets a free port");
      return 0;
    }
  }
}
