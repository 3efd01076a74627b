package io.github.kbroker;

import static io.github.kbroker.Suites.run;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.URL;
import java.net.URLConnection;
import java.net.URLStreamHandler;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.api.parallel.ExecutionMode;
import org.junit.jupiter.api.parallel.Isolated;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.junit.platform.launcher.listeners.TestExecutionSummary;

/** Edge cases: unusual values, errors, and the extension's own behaviour. */
@Isolated // some tests set system properties
class KbrokerPackageTest {
  @Test
  void valuesComeBackAsTheyWereWritten() {
    try (Kbroker kafka = Kbroker.start()) {
      NewRecord bytes = NewRecord.of(new byte[] {0, -1}).key("").header("h", "1").header("h", "2");
      kafka.produce("t", bytes, "größe \"\\\n\u0001😀", "", null, Map.of("base64", "AP8="));
      List<KafkaRecord> records = kafka.records("t", 5).stream()
          .sorted((a, b) -> Long.compare(a.offset(), b.offset())).toList();
      assertArrayEquals(new byte[] {0, -1}, records.get(0).value());
      assertEquals(List.of("", "2"), List.of(records.get(0).keyText(), records.get(0).headerText("h")));
      assertEquals(Arrays.asList("größe \"\\\n\u0001😀", "", null, "{\"base64\":\"AP8=\"}"),
          records.stream().skip(1).map(KafkaRecord::text).toList());
    }
  }

  @Test
  void aValueIsEncodedByItsSchema() {
    Kbroker kafka = Kbroker.shared("decoded");
    kafka.registerSchema("a/b", "syntax = \"proto3\"; message M { string name = 1; }", Kbroker.SchemaType.PROTOBUF);
    kafka.produce("decoded", NewRecord.of(Map.of("name", "x")).schema("a/b"));
    KafkaRecord record = kafka.records("decoded", 1).get(0);
    assertTrue(record.text().endsWith("\n\u0001x"), record::toString);
    assertEquals(Map.of("name", "x"), record.json());
  }

  @Test
  void jsonIsReadWithItsTypes() {
    assertEquals(Map.of("a", Arrays.asList(-1, 2147483648L, 1.5, 1e30, true, null, "ü/\t", Map.of(), List.of())),
        Json.read(" {\"a\": [-1, 2147483648, 1.5, 1e30, true, null, \"\\u00fc\\/\\t\", {}, []]}\n"));
  }

  @ParameterizedTest
  @ValueSource(strings = {"", "{", "[1,]", "[1 2]", "{\"a\":1,}", "\"\\x\"", "\"a", "1 2", "five"})
  void invalidJsonIsRejected(String text) {
    assertThrows(IllegalArgumentException.class, () -> Json.read(text));
  }

  @Test
  void aFailedStartReportsTheCause() {
    KbrokerOptions misspelled = KbrokerOptions.of().withFlags("--tpic=a");
    String why = assertThrows(IllegalStateException.class, () -> Kbroker.start(misspelled)).getMessage();
    assertTrue(why.contains("did you mean --topic"), why);
  }

  @Test
  void theNamedBrokerIsUsedAndStays() {
    try (Kbroker named = Kbroker.start(KbrokerOptions.of().withFlags("--user=alice:s/cret", "--listen=0.0.0.0:0"))) {
      System.setProperty("kbroker.url", named.url().replace("//", "//alice:s%2Fcret@") + "/v1/");
      try (Kbroker kafka = Kbroker.start("orders:3")) {
        kafka.clean();
        assertEquals(named.bootstrap(), kafka.bootstrap());
      } finally {
        System.clearProperty("kbroker.url");
      }
      assertEquals(1, named.leader("orders", 2));
    }
  }

  @Test
  void aFailedTestHasTheBrokersTextAndReport() {
    Throwable failure = run(Failing.class).getFailures().get(0).getException();
    assertEquals(AssertionError.class, failure.getClass());
    assertEquals("after 1ms: group a/b c has no assignment or offsets yet", failure.getMessage());
    String report = failure.getSuppressed()[0].getMessage();
    assertTrue(report.contains("NOT_ENOUGH_REPLICAS"), report);
  }

  @Test
  void concurrentTestsTakeTurnsAtTheirBroker() {
    assertEquals(20, run(Concurrent.class).getTestsSucceededCount());
  }

  @Test
  void aResetReturnsToTheSetupFile() {
    try (Kbroker kafka = Kbroker.start(KbrokerOptions.of().withSetup("../testdata/setup.yaml"))) {
      kafka.produce("rates", "added");
      kafka.clean();
      assertEquals(List.of("seeded"), kafka.records("rates", 1).stream().map(KafkaRecord::text).toList());
    }
  }

  @KbrokerTest(topics = "rates", keepOffsets = true)
  private interface KeepingOffsets {}

  @Test
  void keepOffsetsContinuesTheOffsets() {
    KbrokerOptions options = KbrokerOptions.of(KeepingOffsets.class.getAnnotation(KbrokerTest.class));
    try (Kbroker keeping = Kbroker.start(options.withFlags());
        Kbroker cluster = keeping.cluster(1, "rates");
        Kbroker usual = Kbroker.start(options.withKeepOffsets(false))) {
      Map.of(keeping, 2L, cluster, 2L, usual, 0L).forEach((kafka, offset) -> {
        kafka.produce("rates", "a", "b");
        kafka.clean();
        kafka.produce("rates", "c");
        assertEquals(offset, kafka.records("rates", 1).get(0).offset());
      });
    }
  }

  @Test
  void aMockedUrlHandlerSeesNoCalls() {
    Kbroker kafka = Kbroker.shared();
    URL.setURLStreamHandlerFactory(scheme -> !scheme.equals("http") ? null : new URLStreamHandler() {
      @Override
      protected URLConnection openConnection(URL url) {
        throw new IllegalStateException("mocked");
      }
    });
    assertThrows(IllegalStateException.class, () -> new URL(kafka.url()).openConnection());
    assertTrue(kafka.report().contains("topics:"));
  }

  @Test
  void theScenarioOfTheRunAppliesToEachTestAndAWarningFailsItsTest() {
    Map<String, String> settings = Map.of("kbroker.scenario", "offset-gaps", "kbroker.fail.on.warnings", "true");
    settings.forEach(System::setProperty);
    try {
      TestExecutionSummary summary = run(UnderScenario.class);
      assertEquals(2, summary.getTestsSucceededCount());
      assertTrue(summary.getFailures().get(0).getException().getMessage().contains("acks-0"));
    } finally {
      settings.keySet().forEach(System::clearProperty);
    }
  }

  @KbrokerTest(topics = "orders")
  static class UnderScenario {
    @Test
    void hasIt(Kbroker kafka) {
      assertEquals("offset-gaps", kafka.scenarios().get(0).name());
    }

    @Test
    @NoKafkaScenario
    void optsOut(Kbroker kafka) {
      assertEquals(List.of(), kafka.scenarios());
    }

    @Test
    void warns(Kbroker kafka) {
      Map<String, Object> config = Json.with(kafka.clientConfig(), "acks", "0");
      try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
        producer.send(new ProducerRecord<>("orders", "a"));
        kafka.records("orders", 1);
      }
    }
  }

  @KbrokerTest
  static class Failing {
    @Test
    void fails(Kbroker kafka) {
      try (Fault fault = kafka.fail(Requests.of("Produce"), Failure.error("NOT_ENOUGH_REPLICAS"))) {
        kafka.within(Duration.ofMillis(1)).caughtUp("a/b c");
      }
    }
  }

  @Execution(ExecutionMode.CONCURRENT)
  static class Concurrent {
    @RegisterExtension
    static final KbrokerExtension kafka = new KbrokerExtension("orders");

    @RepeatedTest(20)
    void isAlone() {
      kafka.produce("orders", "mine");
      assertEquals(1, kafka.records("orders", 0).size());
    }
  }
}
