package io.github.kbroker;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Instant;
import java.time.OffsetDateTime;
import java.util.Base64;
import java.util.Map;

/** A record that was read. */
public final class KafkaRecord {
  private final Map<?, ?> json;

  KafkaRecord(Map<?, ?> json) {
    this.json = json;
  }

  public int partition() {
    return Json.integer(json, "partition");
  }

  public long offset() {
    return Json.number(json, "offset");
  }

  public Instant timestamp() {
    return OffsetDateTime.parse((String) json.get("timestamp")).toInstant();
  }

  /** The key, or null. */
  public byte[] key() {
    return bytes(json.get("key"));
  }

  /** The key as text, or null. */
  public String keyText() {
    return text(key());
  }

  /** The value, or null. */
  public byte[] value() {
    return bytes(json.get("value"));
  }

  /** The value as text, or null. */
  public String text() {
    return text(value());
  }

  /** The value as maps, lists, text and numbers. Avro and Protobuf values are decoded with their schema. */
  public Object json() {
    Map<?, ?> decoded = Json.map(json.get("decodedValue"));
    if (decoded.containsKey("error")) throw new AssertionError(decoded.get("error"));
    if (!decoded.isEmpty()) return decoded.get("json");
    return value() == null ? null : Json.read(text());
  }

  /** The last header with this name, or null. */
  public byte[] header(String name) {
    byte[] found = null;
    for (Map<?, ?> header : Json.maps(json.get("headers"))) {
      if (name.equals(header.get("key"))) found = bytes(header.get("value"));
    }
    return found;
  }

  /** The last header with this name as text, or null. */
  public String headerText(String name) {
    return text(header(name));
  }

  @Override
  public String toString() {
    return Json.write(json);
  }

  private static byte[] bytes(Object given) {
    if (given instanceof Map<?, ?> binary) return Base64.getDecoder().decode((String) binary.get("base64"));
    return given == null ? null : ((String) given).getBytes(UTF_8);
  }

  private static String text(byte[] bytes) {
    return bytes == null ? null : new String(bytes, UTF_8);
  }
}
