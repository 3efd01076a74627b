package example.embedded;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.junit.jupiter.api.MethodOrderer;
import org.junit.jupiter.api.Order;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestMethodOrder;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.context.EmbeddedKafka;
import org.springframework.kafka.test.utils.KafkaTestUtils;
import org.springframework.test.context.TestPropertySource;
import org.springframework.test.context.junit.jupiter.SpringJUnitConfig;

/** The tests of this package name nothing of kbroker, and compile with Spring Kafka 3.0 to 4. */
@SpringJUnitConfig
@TestPropertySource(properties = {"topic=orders", "partitions=5"})
@EmbeddedKafka(topics = "${topic}", partitions = 3, bootstrapServersProperty = "shop.servers",
    brokerProperties = {"num.partitions=${partitions}", "listeners=PLAINTEXT://localhost:0", "port=0", "unknown=1"})
@TestMethodOrder(MethodOrderer.OrderAnnotation.class)
class WithContextTest {
  @Configuration
  static class Shop {}

  @Autowired EmbeddedKafkaBroker broker;

  @Test
  @Order(1)
  void placeholdersAreResolved(@Value("${shop.servers} ${spring.embedded.kafka.brokers}") String servers) {
    assertEquals(broker.getBrokersAsString() + " " + broker.getBrokersAsString(), servers);
    try (Producer<Integer, String> producer = new KafkaProducer<>(KafkaTestUtils.producerProps(broker))) {
      assertEquals(3, producer.partitionsFor("orders").size());
      assertEquals(5, producer.partitionsFor("auto-created").size());
      producer.send(new ProducerRecord<>("orders", "five"));
    }
  }

  @Test
  @Order(2)
  void nothingIsResetBetweenTests() {
    try (Consumer<Integer, String> consumer = new KafkaConsumer<>(KafkaTestUtils.consumerProps("g", "false", broker))) {
      broker.consumeFromAllEmbeddedTopics(consumer);
      assertEquals("five", KafkaTestUtils.getSingleRecord(consumer, "orders").value());
    }
  }
}
