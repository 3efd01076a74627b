package io.github.kbroker;

import java.util.ArrayList;
import java.util.List;

/**
 * The configuration of a broker: {@code KbrokerOptions.of("orders:3").withSecurity("SASL_SSL")}.
 *
 * @param topics topics that exist at the start and after each reset, such as {@code "orders"} or {@code "orders:3"}
 * @param flags flags for kbroker, such as {@code "--set=num.partitions=3"}
 * @param security SSL, SASL_PLAINTEXT or SASL_SSL, with a generated certificate and user; empty for PLAINTEXT
 * @param kafkaVersion the Kafka release to behave as, such as {@code "3.6"}; empty for the latest
 * @param setup a file that declares topics, records, schemas and ACLs; empty for none
 * @param keepOffsets whether the partitions that a reset empties continue at their old end offsets, for readers
 *     without a group
 */
public record KbrokerOptions(List<String> topics, List<String> flags, String security, String kafkaVersion,
    String setup, boolean keepOffsets) {
  /** The order of the topics doesn't matter. */
  public KbrokerOptions {
    topics = topics.stream().sorted().toList();
    flags = List.copyOf(flags);
  }

  /** A broker with these topics. */
  public static KbrokerOptions of(String... topics) {
    return new KbrokerOptions(List.of(topics), List.of(), "", "", "", false);
  }

  /** The broker that an annotation describes. */
  public static KbrokerOptions of(KbrokerTest test) {
    return new KbrokerOptions(List.of(test.topics()), List.of(test.flags()), test.security(), test.kafkaVersion(),
        test.setup(), test.keepOffsets());
  }

  public KbrokerOptions withFlags(String... all) {
    return new KbrokerOptions(topics, List.of(all), security, kafkaVersion, setup, keepOffsets);
  }

  public KbrokerOptions withSecurity(String protocol) {
    return new KbrokerOptions(topics, flags, protocol, kafkaVersion, setup, keepOffsets);
  }

  public KbrokerOptions withKafkaVersion(String version) {
    return new KbrokerOptions(topics, flags, security, version, setup, keepOffsets);
  }

  public KbrokerOptions withSetup(String file) {
    return new KbrokerOptions(topics, flags, security, kafkaVersion, file, keepOffsets);
  }

  public KbrokerOptions withKeepOffsets(boolean keep) {
    return new KbrokerOptions(topics, flags, security, kafkaVersion, setup, keep);
  }

  List<String> commandLine() {
    List<String> all = new ArrayList<>(topics.stream().map(topic -> "--topic=" + topic).toList());
    if (!security.isEmpty()) all.add("--security-protocol=" + security);
    if (!kafkaVersion.isEmpty()) all.add("--kafka-version=" + kafkaVersion);
    if (!setup.isEmpty()) all.add("--setup=" + setup);
    all.addAll(flags);
    return all;
  }
}
