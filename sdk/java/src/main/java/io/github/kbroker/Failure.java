package io.github.kbroker;

import java.time.Duration;
import java.util.Map;

/** How requests fail: {@code Failure.error("NOT_COORDINATOR").times(2)}. By default, one request fails. */
public final class Failure {
  final Map<String, Object> fields;

  private Failure(Map<String, Object> fields) {
    this.fields = fields;
  }

  /** The request gets a Kafka error and isn't executed. */
  public static Failure error(String name) {
    return new Failure(Json.object("error", name));
  }

  /** The request is executed immediately, and its response is delayed. */
  public static Failure delay(Duration delay) {
    return new Failure(Json.object("delay", delay));
  }

  /** The client is throttled, as by a quota. */
  public static Failure throttle(Duration pause) {
    return new Failure(Json.object("throttle", pause));
  }

  /** The connection is closed, and the request isn't executed. */
  public static Failure closeBefore() {
    return new Failure(Json.object("close", "before"));
  }

  /** The connection is closed after the request was executed, so only the response is lost. */
  public static Failure closeAfter() {
    return new Failure(Json.object("close", "after"));
  }

  /** The request is executed, but gets no response. */
  public static Failure noAnswer() {
    return new Failure(Json.object("noAnswer", true));
  }

  public Failure times(int count) {
    return with("times", count);
  }

  public Failure always() {
    return times(0);
  }

  /** This many requests pass before the first one fails. */
  public Failure skip(int count) {
    return with("skip", count);
  }

  /** Any other field of the control API's {@code POST /faults}. */
  public Failure with(String name, Object value) {
    return new Failure(Json.with(fields, name, value));
  }
}
