package io.github.kbroker;

import java.nio.file.Path;
import java.util.LinkedHashMap;
import java.util.Map;

/**
 * The TLS and SASL settings for clients. Components that the protocol doesn't use are null.
 *
 * @param protocol the value for {@code security.protocol}
 * @param caFile the path of the CA certificate
 * @param ca the same certificate in PEM format
 * @param mechanism the value for {@code sasl.mechanism}
 * @param username the SASL user
 * @param password that user's password
 */
public record Security(String protocol, Path caFile, String ca, String mechanism, String username, String password) {
  static Security of(Object json) {
    Map<?, ?> given = json == null ? Map.of("protocol", "PLAINTEXT") : Json.map(json);
    return new Security((String) given.get("protocol"), given.get("caFile") instanceof String f ? Path.of(f) : null,
        (String) given.get("ca"), (String) given.get("mechanism"), (String) given.get("username"),
        (String) given.get("password"));
  }

  /** The properties for Kafka's Java client. They are empty for PLAINTEXT. */
  public Map<String, String> clientProperties() {
    Map<String, String> all = new LinkedHashMap<>();
    if (!protocol.equals("PLAINTEXT")) all.put("security.protocol", protocol);
    if (ca != null) {
      all.put("ssl.truststore.type", "PEM");
      all.put("ssl.truststore.certificates", ca);
    }
    if (username != null) {
      all.put("sasl.mechanism", mechanism);
      all.put("sasl.jaas.config", "org.apache.kafka.common.security.plain.PlainLoginModule required username="
          + quoted(username) + " password=" + quoted(password) + ";");
    }
    return all;
  }

  private static String quoted(String text) {
    return '"' + text.replace("\\", "\\\\").replace("\"", "\\\"") + '"';
  }
}
