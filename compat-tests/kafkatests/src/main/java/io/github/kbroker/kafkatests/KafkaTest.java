package io.github.kbroker.kafkatests;

import java.nio.charset.StandardCharsets;
import java.util.zip.CRC32;

/**
 * One of Kafka's test methods.
 *
 * @param name CLASS#METHOD, without the package
 * @param junitId JUnit's unique ID
 */
record KafkaTest(String name, String junitId) {
  /** Returns a number that is the same in each run, and unrelated to that of a similar name. It isn't negative. */
  long hash() {
    CRC32 checksum = new CRC32();
    checksum.update(name.getBytes(StandardCharsets.UTF_8));
    return checksum.getValue();
  }
}
