package example.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.github.kbroker.Kbroker;
import io.github.kbroker.spring.KbrokerContainer;
import java.time.Duration;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.boot.test.context.TestConfiguration;
import org.springframework.boot.testcontainers.service.connection.ServiceConnection;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.test.annotation.DirtiesContext;

/** Replaces a KafkaContainer. No property is set: the application has only the service connection. */
class ServiceConnectionTest {
  @Nested
  @SpringBootTest
  class AsField {
    @ServiceConnection
    static final KbrokerContainer container = new KbrokerContainer(Kbroker.shared().cluster(1, "parcels"));

    @Test
    void aParcelGetsItsLabel() {
      ship(container.kbroker());
    }
  }

  /** Without KbrokerTest, only closing the context keeps its listener from the records of other classes. */
  @Nested
  @SpringBootTest
  @Import(Brokers.class)
  @DirtiesContext
  class AsBean {
    @Test
    void aParcelGetsItsLabel(@Autowired KbrokerContainer container) {
      ship(container.kbroker());
    }
  }

  @TestConfiguration(proxyBeanMethods = false)
  static class Brokers {
    @Bean
    @ServiceConnection
    KbrokerContainer kafka() {
      return new KbrokerContainer("parcels");
    }
  }

  private static void ship(Kbroker kafka) {
    kafka.produce("parcels", "a chair");
    assertEquals("label for a chair", kafka.within(Duration.ofSeconds(30)).records("labels", 1).get(0).text());
  }
}
