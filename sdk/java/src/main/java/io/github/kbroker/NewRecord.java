package io.github.kbroker;

import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.Map;

/**
 * A record to produce: {@code NewRecord.of("paid").key("17")}. Each method returns a new one. As key, value or header,
 * text and {@code byte[]} are written as they are, null is null, and maps, lists and numbers become JSON.
 */
public final class NewRecord {
  final Map<String, Object> fields;

  private NewRecord(Map<String, Object> fields) {
    this.fields = fields;
  }

  public static NewRecord of(Object value) {
    return new NewRecord(Json.object("value", data(value)));
  }

  public NewRecord key(Object key) {
    return with("key", data(key));
  }

  public NewRecord header(String name, Object value) {
    List<Object> headers = new ArrayList<>(Json.maps(fields.get("headers")));
    headers.add(Json.object("key", name, "value", data(value)));
    return with("headers", headers);
  }

  public NewRecord partition(int partition) {
    return with("partition", partition);
  }

  /** The value is encoded by the latest schema of this subject. */
  public NewRecord schema(String subject) {
    return with("valueSchema", subject);
  }

  private NewRecord with(String name, Object value) {
    return new NewRecord(Json.with(fields, name, value));
  }

  private static Object data(Object given) {
    if (given instanceof byte[] bytes) return Map.of("base64", Base64.getEncoder().encodeToString(bytes));
    return given == null || given instanceof CharSequence ? given : Json.write(given);
  }
}
