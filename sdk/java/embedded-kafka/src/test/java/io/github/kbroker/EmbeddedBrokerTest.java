package io.github.kbroker;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.NewTopic;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.EmbeddedKafkaKraftBroker;
import org.springframework.kafka.test.EmbeddedKafkaZKBroker;

class EmbeddedBrokerTest {
  private final List<EmbeddedKafkaBroker> started = new ArrayList<>();

  /** Returns the port of the last broker. */
  private int start(EmbeddedKafkaBroker broker) {
    broker.afterPropertiesSet();
    started.add(broker);
    return EmbeddedSettings.portOf(broker.getBrokersAsString());
  }

  @AfterEach
  void stopAll() {
    started.forEach(EmbeddedKafkaBroker::destroy);
  }

  @Test
  void eachWayToFixAPortWorks() {
    int port = start(new EmbeddedKafkaKraftBroker(1, 1));
    for (EmbeddedKafkaBroker broker : List.of(
        new EmbeddedKafkaZKBroker(1).kafkaPorts(port),
        new EmbeddedKafkaKraftBroker(2, 1).kafkaPorts(0, port),
        new EmbeddedKafkaZKBroker(1).brokerProperty("port", port),
        new EmbeddedKafkaZKBroker(1).brokerProperty("listeners", "PLAINTEXT://localhost:" + port),
        new EmbeddedKafkaKraftBroker(1, 1)
            .brokerProperty("listeners", "EXTERNAL://localhost:" + port + ",CONTROLLER://localhost:0"))) {
      stopAll();
      assertEquals(port, start(broker));
    }
  }

  @Test
  void aPortThatIsTakenFailsOnlyWhereKafkaWouldBindIt() {
    int port = start(new EmbeddedKafkaZKBroker(1));
    assertNotEquals(port, start(new EmbeddedKafkaKraftBroker(1, 1).kafkaPorts(port)));
    Exception e = assertThrows(IllegalStateException.class, () -> start(new EmbeddedKafkaZKBroker(1).kafkaPorts(port)));
    assertTrue(e.getMessage().contains("" + port), e.getMessage());
  }

  @Test
  void brokerIdsStartAtZero() {
    for (EmbeddedKafkaBroker broker : List.of(new EmbeddedKafkaZKBroker(2), new EmbeddedKafkaKraftBroker(2, 1))) {
      start(broker);
      NewTopic topic = new NewTopic("orders", Map.of(0, List.of(0, 1)));
      assertNull(broker.addTopicsWithResults(topic).get("orders"), "the error of creating a topic on brokers 0 and 1");
    }
  }

  @Test
  void addressesHaveTheHostThatSpringUses() {
    EmbeddedKafkaKraftBroker kraft = new EmbeddedKafkaKraftBroker(1, 1);
    assertEquals("localhost:" + start(kraft), kraft.getBrokersAsString());
    assertEquals(kraft.getBrokersAsString(), System.getProperty("spring.embedded.kafka.brokers"));

    EmbeddedKafkaZKBroker zk = new EmbeddedKafkaZKBroker(1);
    assertEquals("127.0.0.1:" + start(zk), zk.getBrokersAsString());
    assertEquals(System.getProperty("spring.embedded.zookeeper.connect"), zk.getZookeeperConnectionString());
  }

  @Test
  void theDefaultsOfATestBrokerYieldToBrokerProperties() {
    EmbeddedKafkaBroker broker = new EmbeddedKafkaKraftBroker(1, 1);
    assertNotEquals(0, start(broker.brokerProperties(Map.of("group.consumer.min.heartbeat.interval.ms", "500"))));
  }

  @Test
  void aBrokerCanBeBouncedAndRestarted() throws Exception {
    EmbeddedKafkaZKBroker broker = new EmbeddedKafkaZKBroker(1, false, "orders");
    start(broker.brokerProperties(Map.of("log.dir", "target/unused")));
    broker.bounce(broker.getBrokerAddress(0));
    assertTrue(EmbeddedBroker.running().stream().anyMatch(kafka -> kafka.report().contains("broker 0: stopped")));
    broker.restart(0);
    assertFalse(broker.addTopicsWithResults("orders").containsValue(null), "the topic was lost");
    assertThrows(UnsupportedOperationException.class, broker::getKafkaServers);
  }
}
