package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.github.kbroker.KafkaRecord;
import io.github.kbroker.Kbroker;
import io.github.kbroker.KbrokerExtension;
import io.github.kbroker.KbrokerTest;
import io.github.kbroker.KeepKafkaData;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.BeforeParameterizedClassInvocation;
import org.junit.jupiter.params.Parameter;
import org.junit.jupiter.params.ParameterizedClass;
import org.junit.jupiter.params.provider.ValueSource;

/** Each invocation has its own setup, and that of its class. */
class ParameterizedClassesTest {
  static void expect(Kbroker kafka, String... values) {
    assertEquals(List.of(values), kafka.records("rates", 0).stream().map(KafkaRecord::text).toList());
    kafka.produce("rates", "test");
  }

  @Nested
  @KbrokerTest(topics = "rates")
  @ParameterizedClass
  @ValueSource(strings = {"eur", "usd"})
  class WithBeforeAll {
    @Parameter
    String currency;

    @BeforeAll
    static void setUp(Kbroker kafka) {
      kafka.produce("rates", "class");
    }

    @BeforeParameterizedClassInvocation
    static void seed(String currency, Kbroker kafka) {
      kafka.produce("rates", currency);
    }

    @RepeatedTest(2)
    void hasBoth(Kbroker kafka) {
      expect(kafka, "class", currency);
    }

    @Nested
    class WithMoreSetup {
      @BeforeAll
      static void setUp(Kbroker kafka) {
        kafka.produce("rates", "nested");
      }

      @Test
      void hasAll(Kbroker kafka) {
        expect(kafka, "class", currency, "nested");
      }
    }
  }

  @Nested
  @ParameterizedClass
  @ValueSource(strings = {"eur", "usd"})
  class WithAField {
    @RegisterExtension
    static KbrokerExtension kafka = new KbrokerExtension("rates");

    @Parameter
    String currency;

    @BeforeParameterizedClassInvocation
    static void seed(String currency) {
      kafka.produce("rates", currency);
    }

    @RepeatedTest(2)
    void hasItsOwn() {
      expect(kafka, currency);
    }
  }

  @Nested
  @KbrokerTest(topics = "rates")
  @TestInstance(TestInstance.Lifecycle.PER_CLASS)
  @ParameterizedClass
  @ValueSource(strings = {"eur", "usd"})
  class WithOneInstance {
    @Parameter
    String currency;

    WithOneInstance(Kbroker kafka) {
      kafka.produce("rates", "constructor");
    }

    @BeforeParameterizedClassInvocation(injectArguments = false)
    void seed(Kbroker kafka) {
      kafka.produce("rates", currency);
    }

    @RepeatedTest(2)
    void hasBoth(Kbroker kafka) {
      expect(kafka, "constructor", currency);
    }
  }

  @Nested
  @KbrokerTest(topics = "rates")
  @KeepKafkaData
  @ParameterizedClass
  @ValueSource(strings = {"eur", "usd"})
  class WithoutResets {
    static final List<String> produced = new ArrayList<>();

    @Parameter
    String currency;

    @BeforeParameterizedClassInvocation
    static void seed(String currency, Kbroker kafka) {
      kafka.produce("rates", currency);
      produced.add(currency);
    }

    @Test
    void hasWhatEarlierInvocationsHaveLeft(Kbroker kafka) {
      expect(kafka, produced.toArray(String[]::new));
      produced.add("test");
    }
  }

  @Nested
  @KbrokerTest(topics = "rates")
  @ParameterizedClass
  @ValueSource(strings = {"eur", "usd"})
  class WithoutSetup {
    @Parameter
    String currency;

    @Test
    void hasNothing(Kbroker kafka) {
      expect(kafka);
    }
  }
}
