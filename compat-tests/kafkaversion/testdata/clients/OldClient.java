import java.util.*;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;

/** OldClient ADDRESS TOPIC: for each codec, produces records and expects a new member of the group to get exactly those. */
public class OldClient {
    public static void main(String[] args) throws Exception {
        String address = args[0], topic = args[1];
        for (String codec : List.of("none", "gzip", "snappy", "lz4")) {
            List<String> sent = new ArrayList<>(), received = new ArrayList<>();
            Map<String, Object> producing = Map.of("bootstrap.servers", address, "compression.type", codec, "linger.ms", "50");
            try (var producer = new KafkaProducer<>(producing, new StringSerializer(), new StringSerializer())) {
                List<Future<RecordMetadata>> results = new ArrayList<>();
                for (int i = 0; i < 200; i++) {
                    sent.add(i + "=" + codec + " value " + i);
                    results.add(producer.send(new ProducerRecord<>(topic, "" + i, codec + " value " + i)));
                }
                for (var result : results) result.get();
            }
            Map<String, Object> consuming = Map.of("bootstrap.servers", address, "group.id", topic,
                    "auto.offset.reset", "earliest", "enable.auto.commit", "false");
            try (var consumer = new KafkaConsumer<>(consuming, new StringDeserializer(), new StringDeserializer())) {
                consumer.subscribe(List.of(topic));
                while (received.size() < sent.size()) {
                    for (var record : consumer.poll(100)) received.add(record.key() + "=" + record.value());
                }
                consumer.commitSync();
            }
            Collections.sort(sent);
            Collections.sort(received);
            if (!received.equals(sent)) throw new AssertionError(codec + ": received " + received);
        }
    }
}
