package io.github.kbroker;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Files;
import java.util.List;
import org.apache.kafka.clients.admin.Admin;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.RepetitionInfo;
import org.junit.jupiter.api.Test;

/** Each class is reset to its own setup. */
@KbrokerTest(topics = "log")
class ClassSetupTest {
  @BeforeAll
  static void setUp(Kbroker kafka) {
    kafka.produce("log", "outer");
  }

  static void expect(Kbroker kafka, String... values) {
    assertEquals(List.of(values), kafka.records("log", 0).stream().map(KafkaRecord::text).toList());
    kafka.produce("log", "test");
  }

  @RepeatedTest(2)
  void aTestHasTheSetupOfItsClass(Kbroker kafka) {
    expect(kafka, "outer");
  }

  @Test
  void aSchemaIdKeepsItsMeaning(Kbroker kafka) {
    int first = kafka.registerSchema("s", "\"string\"");
    kafka.clean();
    assertNotEquals(first, kafka.registerSchema("s", "\"long\""));
  }

  @Test
  void aClusterHasTheSecurityOfItsBroker() throws Exception {
    try (Kbroker kafka = Kbroker.start(KbrokerOptions.of().withSecurity("SASL_SSL").withKafkaVersion("3.6"));
        Kbroker cluster = kafka.cluster(3);
        Admin admin = Admin.create(cluster.clientConfig())) {
      assertEquals(3, admin.describeCluster().nodes().get().size());
      assertEquals(cluster.security().ca(), Files.readString(cluster.security().caFile()));
      assertTrue(cluster.registryUrl().contains(cluster.security().password() + "@"), cluster.registryUrl());
    }
    assertThrows(IllegalStateException.class, () -> Kbroker.start(KbrokerOptions.of().withKafkaVersion("1.0")));
  }

  @Nested
  class WithMoreSetup {
    @BeforeAll
    static void setUp(Kbroker kafka) {
      kafka.produce("log", "inner");
    }

    @RepeatedTest(2)
    void aTestHasBoth(Kbroker kafka) {
      expect(kafka, "outer", "inner");
    }
  }

  @Nested
  @KeepKafkaData
  class WithoutResets {
    @RepeatedTest(3)
    void aTestHasWhatEarlierOnesHaveLeft(Kbroker kafka, RepetitionInfo test) {
      expect(kafka, List.of("outer", "test", "test").subList(0, test.getCurrentRepetition()).toArray(String[]::new));
    }
  }
}
