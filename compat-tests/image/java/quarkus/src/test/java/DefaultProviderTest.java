import io.quarkus.test.junit.QuarkusTest;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.eclipse.microprofile.config.inject.ConfigProperty;
import org.junit.jupiter.api.Assertions;
import org.junit.jupiter.api.Test;

/** Quarkus' dev service with its default provider: redpanda in 3.33, and upstream-kafka-native in 3.38. */
@QuarkusTest
class DefaultProviderTest {
    @ConfigProperty(name = "kafka.bootstrap.servers")
    String bootstrap;

    @Test
    void aGroupReadsWhatWasWritten() throws Exception {
        var settings = new Properties();
        settings.putAll(Map.of("bootstrap.servers", bootstrap, "group.id", "billing", "auto.offset.reset", "earliest"));
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
                var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            Assertions.assertEquals(3, producer.partitionsFor("orders").size());
            producer.send(new ProducerRecord<>("orders", "from the host")).get();
            consumer.subscribe(List.of("orders"));
            var deadline = System.nanoTime() + Duration.ofMinutes(1).toNanos();
            var records = consumer.poll(Duration.ofSeconds(1));
            while (records.isEmpty() && System.nanoTime() < deadline) {
                records = consumer.poll(Duration.ofSeconds(1));
            }
            Assertions.assertEquals("from the host", records.iterator().next().value());
            consumer.commitSync();
        }
    }
}
