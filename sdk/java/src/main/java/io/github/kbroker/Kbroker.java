package io.github.kbroker;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.kbroker.Application.Listener;
import java.io.UncheckedIOException;
import java.net.URLEncoder;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * A broker or a cluster. A rejected call or a wait that times out throws an {@link AssertionError} with the broker's
 * message. It is thread-safe.
 *
 * <p>Topics are named as {@code "orders"} or {@code "orders:3"}. If the variable KBROKER_URL or the system property
 * kbroker.url names a broker's HTTP port, that broker is used and none is started.
 */
public class Kbroker implements AutoCloseable {
  /** A crash, an operator action or a network failure to apply to a broker. */
  public enum Action { KILL, STOP, START, PAUSE, RESUME, CUTOFF, CONNECT }

  /** The language of a schema. */
  public enum SchemaType { AVRO, PROTOBUF, JSON }

  /** The maximum number of records that the broker returns in one response. */
  private static final int MAX_RECORDS = 10_000;
  /** How long a new member gets to look up the offsets of its partitions. */
  private static final Duration POSITION_TIMEOUT = Duration.ofSeconds(2);

  final Endpoint endpoint;
  private final Duration timeout; // null: the broker's default

  Kbroker(Endpoint endpoint) {
    this(endpoint, null);
  }

  private Kbroker(Endpoint endpoint, Duration timeout) {
    this.endpoint = endpoint;
    this.timeout = timeout;
  }

  /** Starts an in-memory broker on free ports. It stops with {@link #close}, or when the JVM exits. */
  public static Kbroker start(String... topics) {
    return start(KbrokerOptions.of(topics));
  }

  /** As above, with all options. */
  public static Kbroker start(KbrokerOptions options) {
    return new Kbroker(Endpoint.start(options));
  }

  /** The broker that all callers with these topics share. It stops when the JVM exits. */
  public static Kbroker shared(String... topics) {
    return shared(KbrokerOptions.of(topics));
  }

  /** The broker that all callers with these topics and flags share. */
  public static Kbroker shared(List<String> topics, List<String> flags) {
    return shared(new KbrokerOptions(topics, flags, "", "", "", false));
  }

  /** The broker that all callers with these options share. */
  public static Kbroker shared(KbrokerOptions options) {
    return new Kbroker(Endpoint.shared(options));
  }

  /** For {@code bootstrap.servers}. */
  public final String bootstrap() {
    return endpoint.bootstrap;
  }

  /** The URL of the HTTP port. */
  public final String url() {
    return endpoint.server.url;
  }

  /** The schema registry's URL. With the option {@code security}, it includes credentials, and uses HTTPS for TLS. */
  public final String registryUrl() {
    if (endpoint.registryPort != 0) {
      Security security = security();
      String credentials = security.username() == null
          ? ""
          : part(security.username()) + ":" + part(security.password()) + "@";
      return "https://" + credentials + bootstrap().replaceFirst("\\d+(,.*)?$", "") + endpoint.registryPort;
    }
    return (endpoint.options.security().isEmpty() ? url() : endpoint.server.urlWithCredentials) + registryPath();
  }

  /** A new map with the properties for Confluent's serializers: {@code schema.registry.url} and its truststore. */
  public final Map<String, Object> registryConfig() {
    Map<String, Object> config = new HashMap<>(Map.of("schema.registry.url", registryUrl()));
    if (endpoint.registryPort != 0) {
      config.put("schema.registry.ssl.truststore.type", "PEM");
      config.put("schema.registry.ssl.truststore.certificates", security().ca());
    }
    return config;
  }

  /** The security protocol, the CA certificate and the SASL credentials. */
  public final Security security() {
    return endpoint.security;
  }

  /** A new map with the connection properties for Kafka's clients, including TLS and SASL. */
  public final Map<String, Object> clientConfig() {
    Map<String, Object> config = new HashMap<>(security().clientProperties());
    config.put("bootstrap.servers", bootstrap());
    return config;
  }

  /** Returns a view of this broker whose waits use this timeout instead of 10 seconds. */
  public final Kbroker within(Duration limit) {
    return new Kbroker(endpoint, limit);
  }

  /** Calls any route of the control API. Body and result are maps, lists, text and numbers; the body may be null. */
  public final Object call(String method, String path, Object body) {
    return endpoint.server.call(method, endpoint.root + path, body);
  }

  /**
   * Resets the broker to its initial state. Running consumers get each new record once. Also waits for the members
   * of {@code groups} to rejoin.
   */
  public final void clean(String... groups) {
    Applications applications = endpoint.turns.applications;
    List<Application> stopped = applications.stopBorrowed();
    List<String> pending = reset(List.of(groups), null, false);
    applications.resume(stopped, this);
    awaitGroups(pending);
  }

  /** Makes each later reset create these topics again, empty, with the partitions and configs that they have now. */
  public final void keepTopics(String... names) {
    for (String name : names) {
      Map<?, ?> topic = Json.map(call("GET", "/topics/" + part(name), null));
      int partitions = Json.maps(topic.get("partitions")).size();
      endpoint.topics.put(name, Json.object("name", name, "partitions", partitions, "config", topic.get("config")));
    }
  }

  /** Returns the groups that the caller must still wait for, because their consumers haven't started. */
  final List<String> reset(List<String> groups, String snapshot, boolean keepData) {
    endpoint.reports.clear();
    endpoint.turns.applications.stopBorrowed(); // their next test restarts them
    List<String> running = groups.stream().filter(this::hasMembers).toList();
    String what = keepData ? "data" : "consumers";
    List<String> keep = endpoint.options.keepOffsets() ? List.of(what, "offsets") : List.of(what);
    call("POST", "/reset", timed("keep", keep, "snapshot", snapshot,
        "topics", List.copyOf(endpoint.topics.values()), "groups", running));
    clearRequests();
    return groups.stream().filter(group -> !running.contains(group)).toList();
  }

  private boolean hasMembers(String id) {
    return Json.maps(call("GET", "/groups", null)).stream().map(Group::of)
        .anyMatch(group -> group.id().equals(id) && !group.members().isEmpty());
  }

  final void awaitGroups(List<String> groups) {
    if (groups.isEmpty()) return;
    groups.forEach(group -> await(Condition.group(group).stable()));
    List<Listener> listeners = groups.stream().map(group -> new Listener(group, 1, List.of())).toList();
    new GroupWait(this, listeners, POSITION_TIMEOUT).forPositions();
  }

  /** Creates a topic, unless it exists. */
  public final void createTopic(String name, int partitions) {
    createTopic(name, partitions, Map.of());
  }

  /** As above, with configs such as retention.ms. */
  public final void createTopic(String name, int partitions, Map<String, String> config) {
    call("POST", "/topics", Json.object("name", name, "partitions", partitions, "config", config));
  }

  /** Produces a record for each argument: a {@link NewRecord}, or a value that {@link NewRecord#of} accepts. */
  public final void produce(String topic, Object... values) {
    List<Map<String, Object>> records = Arrays.stream(values == null ? new Object[1] : values)
        .map(value -> (value instanceof NewRecord whole ? whole : NewRecord.of(value)).fields)
        .toList();
    if (!records.isEmpty()) call("POST", "/topics/" + part(topic) + "/records", records);
  }

  /** Waits until there are {@code count} committed records, and returns all of them, up to 10,000. */
  public final List<KafkaRecord> records(String topic, int count) {
    Object found = get("/topics/" + part(topic) + "/records", timed("count", count, "limit", MAX_RECORDS));
    return Json.maps(found).stream().map(KafkaRecord::new).toList();
  }

  /** Waits until all conditions hold at the same time. */
  public final void await(Condition... all) {
    call("POST", "/wait", timed("all", Arrays.stream(all).map(condition -> condition.fields).toList()));
  }

  /** Waits until a group's lag is 0. */
  public final void caughtUp(String group) {
    await(Condition.group(group).lag(0));
  }

  /** Describes a group: its members, their assignments, and its offsets and lag. */
  public final Group group(String group) {
    return Group.of(Json.map(call("GET", "/groups/" + part(group), null)));
  }

  /** Removes a member, by member ID or client ID, as if its session had timed out; all members if it is null. */
  public final void evict(String group, String member) {
    call("POST", "/groups/" + part(group) + "/evict", Json.object("member", member));
  }

  /** Makes requests fail from now on. */
  public final Fault fail(Requests which, Failure how) {
    Map<String, Object> rule = Json.with(which.fields);
    rule.putAll(how.fields);
    return new Fault(this, Json.integer(call("POST", "/faults", rule), "id"));
  }

  /** Counts the requests since {@link #clean} or {@link #clearRequests}. */
  public final int countRequests(Requests which) {
    return countRequests(which, 0);
  }

  /** Counts the requests, after waiting until there are at least {@code atLeast}. */
  public final int countRequests(Requests which, int atLeast) {
    Map<String, Object> query = Json.with(which.fields, "atLeast", atLeast, "timeout", timeout);
    return Json.integer(get("/requests/count", query), "count");
  }

  /** Clears the request log, so that counts start at 0. */
  public final void clearRequests() {
    call("DELETE", "/requests", null);
  }

  /** Moves the broker's clock forward. All expired timers have fired when this returns. */
  public final Due advance(Duration by) {
    return Due.of(Json.map(call("POST", "/clock", timed("advance", by))).get("due"));
  }

  /** Stops the broker's clock, so that only an advance moves it, until the result is closed. */
  public final FrozenClock frozen() {
    call("POST", "/clock", Map.of("freeze", true));
    return new FrozenClock(this);
  }

  /** Registers an Avro schema, and returns its ID. */
  public final int registerSchema(String subject, String schema) {
    return registerSchema(subject, schema, SchemaType.AVRO);
  }

  /** Registers a schema, and returns its ID. */
  public final int registerSchema(String subject, String schema, SchemaType type) {
    String path = registryPath() + "/subjects/" + part(subject) + "/versions";
    return Json.integer(endpoint.server.call("POST", path, Map.of("schema", schema, "schemaType", type.name())), "id");
  }

  /** Starts a separate cluster with this one's security protocol, Kafka version and {@code keepOffsets}. */
  public final Kbroker cluster(int brokers, String... topics) {
    return cluster(brokers, List.of(topics), Map.of());
  }

  /** As above, with Kafka broker properties. */
  public final Kbroker cluster(int brokers, List<String> topics, Map<String, String> config) {
    KbrokerOptions own = new KbrokerOptions(topics, List.of(), endpoint.options.security(),
        endpoint.options.kafkaVersion(), "", endpoint.options.keepOffsets());
    return new Kbroker(endpoint.cluster(brokers, own, Json.object("config", config)), timeout);
  }

  /** The ID of the broker that leads a partition. */
  public final int leader(String topic, int partition) {
    Object partitions = Json.map(call("GET", "/topics/" + part(topic), null)).get("partitions");
    return Json.integer(Json.maps(partitions).get(partition), "leader");
  }

  /** Crashes, stops, pauses or disconnects a broker, or undoes that. */
  public final void broker(int id, Action action) {
    call("POST", "/brokers/" + id + "/" + action.name().toLowerCase(Locale.ROOT), Map.of());
  }

  /** Starts a scenario, which lasts until the next one or the next reset. See {@link KafkaScenarios}. */
  public final void startScenario(Scenario scenario) {
    startScenario(scenario, "", "");
  }

  /** As above, for one group and one topic. An empty name means all. */
  public final void startScenario(Scenario scenario, String group, String topic) {
    call("POST", "/scenarios", Json.object("name", scenario.toString(), "group", group, "topic", topic));
  }

  /** The scenarios since the last reset, and whether each took effect. */
  public final List<ScenarioState> scenarios() {
    return Json.maps(call("GET", "/scenarios", null)).stream().map(ScenarioState::of).toList();
  }

  /** The probable mistakes of clients since the last reset. The report has them too. */
  public final List<ClientWarning> warnings() {
    return Json.maps(Json.map(call("GET", "/warnings", null)).get("warnings")).stream().map(ClientWarning::of).toList();
  }

  /** Topics, consumer lag, closed connections, faults and the last requests, for a failed test. */
  public final String report() {
    try {
      String own = (String) Json.map(call("GET", "/report", null)).get("text");
      return Stream.concat(Stream.of(own), endpoint.reports.stream()).collect(Collectors.joining("\n"));
    } catch (AssertionError | UncheckedIOException e) { // the test's own failure matters more
      return "no report: " + e.getMessage();
    }
  }

  /** Stops what {@code start} or {@code cluster} has started. A shared broker keeps running. */
  @Override
  public final void close() {
    endpoint.stop();
  }

  @Override
  public String toString() {
    return "kbroker at " + bootstrap();
  }

  /** Alternating names and values, with the timeout of {@link #within}. */
  final Map<String, Object> timed(Object... pairs) {
    return Json.with(Json.object(pairs), "timeout", timeout);
  }

  /** The system property kbroker.x, else the variable KBROKER_X, else null. */
  static String setting(String variable) {
    String value = System.getProperty(variable.toLowerCase(Locale.ROOT).replace('_', '.'), System.getenv(variable));
    return value == null || value.isBlank() ? null : value;
  }

  private Object get(String path, Map<String, Object> query) {
    return call("GET", query.entrySet().stream()
        .map(entry -> part(entry.getKey()) + "=" + part(Json.plain(entry.getValue())))
        .collect(Collectors.joining("&", path + "?", "")), null);
  }

  private String registryPath() {
    return (endpoint.root.equals("/v1") ? "" : endpoint.root) + "/registry";
  }

  private static String part(String name) {
    return URLEncoder.encode(name, UTF_8).replace("+", "%20");
  }
}
