package io.github.kbroker;

import java.util.Map;

/** Selects requests: {@code Requests.of("OffsetCommit").group("billing")}. Each method returns a new one. */
public final class Requests {
  final Map<String, Object> fields;

  private Requests(Map<String, Object> fields) {
    this.fields = fields;
  }

  /** Requests of an API, by Kafka's name for it. */
  public static Requests of(String api) {
    return any().with("api", api);
  }

  public static Requests any() {
    return new Requests(Map.of());
  }

  public Requests topic(String topic) {
    return with("topic", topic);
  }

  public Requests partition(int partition) {
    return with("partition", partition);
  }

  public Requests group(String group) {
    return with("group", group);
  }

  public Requests transactionalId(String id) {
    return with("transactionalId", id);
  }

  public Requests clientId(String id) {
    return with("clientId", id);
  }

  public Requests broker(int id) {
    return with("broker", id);
  }

  /** Any other field that the control API has for requests. */
  public Requests with(String name, Object value) {
    return new Requests(Json.with(fields, name, value));
  }
}
