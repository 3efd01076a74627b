package example.embedded;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.Producer;
import org.junit.jupiter.api.Test;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.context.EmbeddedKafka;
import org.springframework.kafka.test.utils.KafkaTestUtils;

@EmbeddedKafka(count = 3, topics = "orders", brokerProperties = "unknown=1")
class WithoutContextTest {
  @Test
  void topicsHaveAReplicaOnEachBroker(EmbeddedKafkaBroker broker) {
    broker.addTopics("invoices");
    try (Producer<Integer, String> producer = new KafkaProducer<>(KafkaTestUtils.producerProps(broker))) {
      assertEquals(3, producer.partitionsFor("orders").get(1).replicas().length);
      assertEquals(3, producer.partitionsFor("invoices").get(1).replicas().length);
    }
  }

  @Test
  void noKafkaRunsInThisProcess() {
    assertTrue(Thread.getAllStackTraces().keySet().stream().noneMatch(t -> t.getName().contains("request-handler")));
  }
}
