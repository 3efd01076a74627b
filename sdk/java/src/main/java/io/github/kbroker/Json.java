package io.github.kbroker;

import java.math.BigDecimal;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/** JSON as maps, lists, strings, numbers and booleans. A library could conflict with the user's own version. */
final class Json {
  /** How deep a document may be nested. */
  private static final int MAX_DEPTH = 500;

  private final String text;
  private int at;

  private Json(String text) {
    this.text = text;
  }

  /** Builds an object from alternating names and values. Null values are omitted. */
  static Map<String, Object> object(Object... pairs) {
    return with(Map.of(), pairs);
  }

  /** Returns a copy with additional names and values. */
  static Map<String, Object> with(Map<String, Object> fields, Object... pairs) {
    Map<String, Object> all = new LinkedHashMap<>(fields);
    for (int i = 0; i < pairs.length; i += 2) {
      if (pairs[i + 1] != null) all.put((String) pairs[i], pairs[i + 1]);
    }
    return all;
  }

  static Map<?, ?> map(Object value) {
    return value == null ? Map.of() : (Map<?, ?>) value;
  }

  static List<Map<?, ?>> maps(Object value) {
    return value == null ? List.of() : ((List<?>) value).stream().<Map<?, ?>>map(Json::map).toList();
  }

  static long number(Object object, String name) {
    return map(object).get(name) instanceof Number n ? n.longValue() : 0;
  }

  static int integer(Object object, String name) {
    return Math.toIntExact(number(object, name));
  }

  /** A value as it appears in a query, or between quotes. */
  static String plain(Object value) {
    return value instanceof Duration d ? d.toNanos() + "ns" : value.toString();
  }

  static String write(Object value) {
    if (value == null || value instanceof Number || value instanceof Boolean) return String.valueOf(value);
    if (value instanceof Map<?, ?> map) {
      return map.entrySet().stream()
          .map(entry -> quote(String.valueOf(entry.getKey())) + ":" + write(entry.getValue()))
          .collect(Collectors.joining(",", "{", "}"));
    }
    if (value instanceof Collection<?> list) {
      return list.stream().map(Json::write).collect(Collectors.joining(",", "[", "]"));
    }
    if (value instanceof CharSequence || value instanceof Duration) return quote(plain(value));
    throw new IllegalArgumentException("a " + value.getClass().getName()
        + " can't be written as JSON; use maps, collections, text, numbers, booleans or null");
  }

  private static String quote(String text) {
    StringBuilder out = new StringBuilder("\"");
    for (char c : text.toCharArray()) {
      if (c == '"' || c == '\\') out.append('\\').append(c);
      else if (c < ' ') out.append(String.format("\\u%04x", (int) c));
      else out.append(c);
    }
    return out.append('"').toString();
  }

  /** Whole numbers become Integer, or Long if they don't fit; others Double. */
  static Object read(String text) {
    Json reader = new Json(text);
    try {
      Object value = reader.value(0);
      if (text.substring(reader.at).isBlank()) return value;
    } catch (IndexOutOfBoundsException | NumberFormatException e) {
      throw reader.wrong();
    }
    throw reader.wrong();
  }

  private Object value(int depth) {
    if (depth > MAX_DEPTH) throw wrong();
    if (takes("{")) {
      Map<String, Object> map = new LinkedHashMap<>();
      while (!takes("}")) {
        if (!map.isEmpty()) expect(",");
        expect("\"");
        String name = string();
        expect(":");
        map.put(name, value(depth + 1));
      }
      return map;
    }
    if (takes("[")) {
      List<Object> list = new ArrayList<>();
      while (!takes("]")) {
        if (!list.isEmpty()) expect(",");
        list.add(value(depth + 1));
      }
      return list;
    }
    if (takes("\"")) return string();
    if (takes("true")) return true;
    if (takes("false")) return false;
    return takes("null") ? null : numeral();
  }

  private Number numeral() {
    int start = at;
    while (at < text.length() && "+-.0123456789eE".indexOf(text.charAt(at)) >= 0) at++;
    BigDecimal number = new BigDecimal(text.substring(start, at));
    int bits = number.unscaledValue().bitLength();
    if (number.scale() != 0 || bits >= Long.SIZE) return number.doubleValue();
    if (bits >= Integer.SIZE) return number.longValue();
    return number.intValue();
  }

  private String string() {
    StringBuilder out = new StringBuilder();
    for (char c = text.charAt(at++); c != '"'; c = text.charAt(at++)) {
      if (c != '\\') {
        out.append(c);
      } else if (text.charAt(at++) == 'u') {
        out.append((char) Integer.parseInt(text, at, at + 4, 16));
        at += 4;
      } else {
        out.append("\"\\/\b\f\n\r\t".charAt("\"\\/bfnrt".indexOf(text.charAt(at - 1))));
      }
    }
    return out.toString();
  }

  private boolean takes(String word) {
    while (at < text.length() && Character.isWhitespace(text.charAt(at))) at++;
    if (!text.startsWith(word, at)) return false;
    at += word.length();
    return true;
  }

  private void expect(String word) {
    if (!takes(word)) throw wrong();
  }

  private IllegalArgumentException wrong() {
    String beginning = text.substring(0, Math.min(text.length(), 300)).strip();
    return new IllegalArgumentException("invalid JSON at character " + at + ": " + beginning);
  }
}
