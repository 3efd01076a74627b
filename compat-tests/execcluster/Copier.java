import java.io.IOException;
import java.io.OutputStream;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The service for the Java client; see execcluster_test.go. */
public class Copier {
  public static void main(String[] args) throws Exception {
    Thread input = new Thread(Copier::awaitEndOfInput);
    input.setDaemon(true);
    input.start();

    String servers = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
    Map<String, Object> producerConfig = Map.of("bootstrap.servers", servers);
    Map<String, Object> consumerConfig = Map.of("bootstrap.servers", servers, "group.id", "copier",
        "auto.offset.reset", "earliest", "auto.commit.interval.ms", "100");
    try (var producer = new KafkaProducer<>(producerConfig, new StringSerializer(), new StringSerializer());
        var consumer = new KafkaConsumer<>(consumerConfig, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of("in"));
      while (input.isAlive()) {
        for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(100))) {
          producer.send(new ProducerRecord<>("out", record.partition(), record.key(), record.value())).get();
        }
      }
    }
  }

  private static void awaitEndOfInput() {
    try {
      System.in.transferTo(OutputStream.nullOutputStream());
    } catch (IOException e) {
      // A read error counts as the end.
    }
  }
}
