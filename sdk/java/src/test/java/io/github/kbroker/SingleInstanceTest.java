package io.github.kbroker;

import static io.github.kbroker.Suites.assertPassed;
import static io.github.kbroker.Suites.run;
import static io.github.kbroker.Suites.values;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.api.TestInstance.Lifecycle;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.platform.launcher.listeners.TestExecutionSummary;

/** With PER_CLASS, the constructor is part of the class's setup. */
class SingleInstanceTest {
  @KbrokerTest(topics = "built")
  static class Earlier {
    @Test
    void leavesARecord(Kbroker kafka) {
      assertEquals(List.of(), values(kafka, "built"));
      kafka.produce("built", "earlier");
    }
  }

  @KbrokerTest(topics = "built")
  @TestInstance(Lifecycle.PER_CLASS)
  static class WithParameter {
    WithParameter(Kbroker kafka) {
      assertEquals(List.of(), values(kafka, "built"));
      kafka.produce("built", "constructor");
    }

    @RepeatedTest(2)
    void hasItsData(Kbroker kafka) {
      assertEquals(List.of("constructor"), values(kafka, "built"));
      kafka.produce("built", "test");
    }
  }

  @Test
  void theResetComesBeforeTheConstructor() {
    assertPassed(4, run(Earlier.class, WithParameter.class, Later.class));
  }

  @TestInstance(Lifecycle.PER_CLASS)
  static class WithField {
    @RegisterExtension
    static final KbrokerExtension kafka = new KbrokerExtension("built");

    WithField() {
      kafka.produce("built", "constructor");
    }

    @BeforeAll
    void setUp() {
      kafka.produce("built", "setup");
    }

    @RepeatedTest(2)
    void hasBoth() {
      assertEquals(List.of("constructor", "setup"), values(kafka, "built"));
      kafka.produce("built", "test");
    }
  }

  @Test
  void theSetupMethodsAddToItsData() {
    assertPassed(3, run(Earlier.class, WithField.class));
  }

  @KbrokerTest(topics = "built")
  @KeepKafkaData
  @TestInstance(Lifecycle.PER_CLASS)
  static class Broken {
    Broken() {
      throw new IllegalStateException("broken");
    }

    @Test
    void neverRuns() {}
  }

  static class Later extends Earlier {}

  @Test
  void aConstructorThatFailsReleasesTheBroker() {
    TestExecutionSummary summary = run(Broken.class, Later.class);
    assertEquals(List.of("broken"), summary.getFailures().stream().map(f -> f.getException().getMessage()).toList());
    assertEquals(1, summary.getTestsSucceededCount());
  }
}
