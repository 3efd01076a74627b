package io.github.kbroker;

import java.net.HttpURLConnection;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Stream;

/** A broker or cluster that is ready. All Kbroker objects for the same broker share one Endpoint. */
final class Endpoint {
  /** How many reports of stopped clusters are kept for a failed test. */
  private static final int MAX_REPORTS = 5;

  /** The shared brokers of this run. */
  private static final Map<KbrokerOptions, Endpoint> SHARED = new ConcurrentHashMap<>();
  /** The turns at the broker at KBROKER_URL, which is the same broker for all topics and flags. */
  private static final Turns NAMED_TURNS = new Turns();
  /** The snapshot names in use. They are reused, so that killed runs don't fill a broker that outlives them. */
  private static final Set<String> SNAPSHOTS = ConcurrentHashMap.newKeySet();

  final Server server;
  /** The path of its control API. */
  final String root;
  final String bootstrap;
  final KbrokerOptions options;
  final Security security;
  /** The HTTPS port of the schema registry, or 0. */
  final int registryPort;
  /** Topics to create again after each reset, by name. */
  final Map<Object, Object> topics = new ConcurrentHashMap<>();
  final Turns turns;
  /** Reports of the clusters that this broker started and that have stopped since the last reset. */
  final Queue<String> reports = new ConcurrentLinkedQueue<>();

  private final AtomicReference<Runnable> stop = new AtomicReference<>();
  /** Whether it ignores close and stops only with the JVM. */
  private volatile boolean shared;

  private Endpoint(Server server, String root, String bootstrap, KbrokerOptions options, Object security,
      Turns turns) {
    this.server = server;
    this.root = root;
    this.bootstrap = bootstrap;
    this.options = options;
    this.security = Security.of(security);
    this.registryPort = security != null && Json.map(security).get("registryPort") instanceof Number port
        ? port.intValue()
        : 0;
    this.turns = turns;
  }

  static Endpoint shared(KbrokerOptions options) {
    return SHARED.computeIfAbsent(options, key -> {
      Endpoint endpoint = start(options);
      // The broker outlives the JVM's shutdown hooks, in which Spring's consumers leave their groups.
      endpoint.shared = true;
      return endpoint;
    });
  }

  static Endpoint start(KbrokerOptions options) {
    String url = Kbroker.setting("KBROKER_URL");
    if (url == null) return launch(options);
    return isOfExec(url) ? launch(options, List.of("--join-exec")) : named(new Server(url), options);
  }

  /** A text that is equal for options that lead to the same shared broker. */
  static String identityOf(KbrokerOptions options) {
    String url = Kbroker.setting("KBROKER_URL");
    return url == null || isOfExec(url) || needsOwnCluster(options) ? options.toString() : "KBROKER_URL";
  }

  /** Under "kbroker exec", the program selects the broker. */
  private static boolean isOfExec(String url) {
    return url.equals(System.getenv("KBROKER_EXEC_URL"));
  }

  /** A running broker can't change these options. */
  private static boolean needsOwnCluster(KbrokerOptions options) {
    return !options.security().isEmpty() || !options.kafkaVersion().isEmpty();
  }

  /** Starts a process, even if KBROKER_URL is set. */
  static Endpoint launch(KbrokerOptions options) {
    return launch(options, List.of());
  }

  private static Endpoint launch(KbrokerOptions options, List<String> moreFlags) {
    Program program = new Program(Stream.concat(moreFlags.stream(), options.commandLine().stream()).toList());
    Endpoint endpoint = new Endpoint(new Server(program.url), "/v1", program.bootstrap, options, program.security,
        new Turns());
    program.topics.forEach(topic -> endpoint.topics.put(topic.get("name"), topic));
    endpoint.stop.set(program::stop);
    return endpoint;
  }

  private static Endpoint named(Server server, KbrokerOptions options) {
    if (!options.setup().isEmpty()) {
      System.err.println("kbroker: KBROKER_URL is set, so start that broker with --setup " + options.setup());
    }
    String listening = server.bootstrap("/v1");
    String given = Kbroker.setting("KBROKER_BOOTSTRAP");
    Endpoint endpoint = new Endpoint(server, "/v1", given == null ? listening : given, options, null, NAMED_TURNS);
    if (needsOwnCluster(options)) return endpoint.cluster(1, options, Map.of("setup", true));
    List<Object> topics = topicsJson(options.topics());
    topics.forEach(topic -> endpoint.topics.put(Json.map(topic).get("name"), topic));
    if (!topics.isEmpty()) server.call("POST", "/v1/topics", topics);
    return endpoint;
  }

  /** {@code fields} has further fields for POST /clusters. */
  Endpoint cluster(int brokers, KbrokerOptions own, Map<String, Object> fields) {
    String version = own.kafkaVersion().isEmpty() ? System.getenv("KBROKER_KAFKA_VERSION") : own.kafkaVersion();
    Object request = Json.with(fields, "brokers", brokers, "topics", topicsJson(own.topics()),
        "security", own.security(), "kafkaVersion", version);
    Map<?, ?> created = Json.map(server.call("POST", "/v1/clusters", request));
    String path = (String) created.get("control");
    HttpURLConnection hold = server.open("GET", path + "/hold", null); // the cluster stops when this closes
    Endpoint cluster = new Endpoint(server, path, server.bootstrap(path), own, created.get("security"), new Turns());
    cluster.stop.set(() -> {
      // The test's outcome is known only after the cluster has stopped, so save its report now.
      reports.add("cluster at " + cluster.bootstrap + ":\n" + new Kbroker(cluster).report());
      if (reports.size() > MAX_REPORTS) reports.poll();
      try {
        server.call("DELETE", path, null);
      } finally {
        hold.disconnect();
      }
    });
    return cluster;
  }

  /** Takes a snapshot and returns its name. */
  String takeSnapshot() {
    String name = Stream.iterate(0, n -> n + 1).map(n -> "baseline-" + n).filter(SNAPSHOTS::add).findFirst()
        .orElseThrow();
    replaceSnapshot(name);
    return name;
  }

  void replaceSnapshot(String name) {
    server.call("PUT", root + "/snapshots/" + name, null);
  }

  /** Makes resets keep the connected consumers in their groups, as they do for those of any snapshot. */
  void markConsumersLongLived() {
    try {
      deleteSnapshot(takeSnapshot());
    } catch (AssertionError e) {
      // The data is too large, or a test has stopped a broker. The consumers then rejoin after the next reset.
    }
  }

  void deleteSnapshot(String name) {
    server.call("DELETE", root + "/snapshots/" + name, null);
    SNAPSHOTS.remove(name);
  }

  void stop() {
    Runnable once = shared ? null : stop.getAndSet(null);
    if (once != null) once.run();
  }

  /** Parses NAME:PARTITIONS:REPLICAS:POLICY, as the flag --topic does. */
  private static List<Object> topicsJson(List<String> topics) {
    return topics.stream().<Object>map(text -> {
      String[] parts = (text + ":::").split(":", -1);
      return Json.object("name", parts[0], "partitions", Integer.parseInt("0" + parts[1]),
          "replicas", Integer.parseInt("0" + parts[2]),
          "config", parts[3].isEmpty() ? null : Map.of("cleanup.policy", parts[3]));
    }).toList();
  }
}
