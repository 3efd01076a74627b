package io.github.kbroker;

import java.util.Map;

/** What to wait for: {@code Condition.group("billing").stable().members(2)}. Each method returns a new condition. */
public final class Condition {
  final Map<String, Object> fields;

  private Condition(Map<String, Object> fields) {
    this.fields = fields;
  }

  /** Starts a condition about a group. It needs at least one more method call. */
  public static Condition group(String group) {
    return new Condition(Json.object("group", group));
  }

  /** The topic exists. */
  public static Condition topic(String topic) {
    return new Condition(Json.object("topic", topic));
  }

  /** A client with this ID is connected. */
  public static Condition client(String clientId) {
    return new Condition(Json.object("client", clientId));
  }

  /** Only this topic of the group counts. */
  public Condition inTopic(String topic) {
    return with("topic", topic);
  }

  /** Only this partition of the topic counts. */
  public Condition partition(int partition) {
    return with("partition", partition);
  }

  /** At least this many committed records can be read. */
  public Condition records(long count) {
    return with("records", count);
  }

  /** The group's state, as Kafka names it. */
  public Condition state(String state) {
    return with("state", state);
  }

  public Condition stable() {
    return state("Stable");
  }

  /** The group has exactly this many members. */
  public Condition members(int count) {
    return with("members", count);
  }

  /** The members have exactly this many partitions. */
  public Condition assigned(int partitions) {
    return with("assigned", partitions);
  }

  /** The group has at most this many records left to read. */
  public Condition lag(long records) {
    return with("lag", records);
  }

  /** Any field of the control API's {@code POST /wait}. */
  public Condition with(String name, Object value) {
    return new Condition(Json.with(fields, name, value));
  }
}
