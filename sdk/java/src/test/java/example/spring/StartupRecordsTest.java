package example.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.springframework.test.annotation.DirtiesContext.ClassMode.BEFORE_CLASS;

import io.github.kbroker.KafkaRecord;
import io.github.kbroker.Kbroker;
import io.github.kbroker.KbrokerTest;
import java.util.List;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.context.event.ApplicationReadyEvent;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.event.EventListener;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.test.annotation.DirtiesContext;

/** Two ways to give each test the records that an application produces at startup, in any order of the classes. */
class StartupRecordsTest {
  @EnableAutoConfiguration
  static class Rates {
    @Autowired
    KafkaTemplate<String, String> template;

    @EventListener(ApplicationReadyEvent.class)
    void publish() {
      template.send("rates", "EUR 1.1").join();
    }
  }

  /** The reset removes the records, and each test produces them again. */
  @Nested
  @SpringBootTest(classes = Rates.class)
  @KbrokerTest(topics = "rates")
  class ProducedAgain {
    @BeforeEach
    void publish(@Autowired Rates rates) {
      rates.publish();
    }

    @RepeatedTest(2)
    void hasTheRates(Kbroker kafka) {
      assertEquals(List.of("EUR 1.1"), kafka.records("rates", 1).stream().map(KafkaRecord::text).toList());
    }
  }

  /** The class starts a new context, and has a BeforeAll method, so the records are part of its setup. */
  @Nested
  @SpringBootTest(classes = Rates.class)
  @KbrokerTest(topics = "rates")
  @DirtiesContext(classMode = BEFORE_CLASS)
  class KeptFromTheStart {
    @BeforeAll
    static void keepStartupRecords() {}

    @RepeatedTest(2)
    void hasTheRates(Kbroker kafka) {
      assertEquals(List.of("EUR 1.1"), kafka.records("rates", 1).stream().map(KafkaRecord::text).toList());
    }
  }
}
