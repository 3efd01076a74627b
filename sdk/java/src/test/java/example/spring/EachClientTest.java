package example.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.github.kbroker.Kbroker;
import io.github.kbroker.KbrokerTest;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.kafka.KafkaProperties;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.test.context.ActiveProfiles;

/** An application's properties for one kind of client don't lead that client away from the test's broker. */
class EachClientTest {
  @EnableConfigurationProperties(KafkaProperties.class)
  static class Application {}

  @Nested
  @SpringBootTest(classes = Application.class)
  @ActiveProfiles("elsewhere")
  @KbrokerTest
  class WithTheAnnotation {
    @Test
    void allClientsUseItsBroker(Kbroker kafka, @Autowired KafkaProperties properties) {
      assertAllUse(kafka.bootstrap(), kafka.registryUrl(), properties);
    }
  }

  @Nested
  @SpringBootTest(classes = Application.class)
  @ActiveProfiles("elsewhere")
  @EnabledIfEnvironmentVariable(named = "KBROKER_EXEC_URL", matches = ".+")
  class UnderExec {
    @Test
    void allClientsUseItsBroker(@Autowired KafkaProperties properties) {
      assertAllUse(System.getenv("KAFKA_BROKERS"), System.getenv("SCHEMA_REGISTRY_URL"), properties);
    }
  }

  @Nested
  @SpringBootTest(classes = Application.class, properties = {"spring.kafka.bootstrap-servers=chosen",
      "spring.kafka.properties.schema.registry.url=mock://chosen"})
  @ActiveProfiles("elsewhere")
  @EnabledIfEnvironmentVariable(named = "KBROKER_EXEC_URL", matches = ".+")
  class UnderExecWithItsOwnBroker {
    @Test
    void allClientsFollowTheTest(@Autowired KafkaProperties properties) {
      assertAllUse("chosen", "mock://chosen", properties);
    }
  }

  private static void assertAllUse(String bootstrap, String registry, KafkaProperties properties) {
    Map.of("admin", properties.buildAdminProperties(null), "producer", properties.buildProducerProperties(null),
        "consumer", properties.buildConsumerProperties(null), "streams", properties.buildStreamsProperties(null))
        .forEach((client, config) -> {
          Object servers = config.get("bootstrap.servers");
          assertEquals(bootstrap, servers instanceof List<?> list ? list.get(0) : servers, client);
          assertEquals(registry, config.get("schema.registry.url"), client);
        });
  }
}
