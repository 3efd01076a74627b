import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Transactional producers that commit until standard input ends. Each prints "committed ID" after a transaction, and
 * stops with "failed ID EXCEPTION" at the first error that the client doesn't retry by itself.
 *
 * <p>Arguments: bootstrap servers, topic, number of producers.
 */
public class SteadyProducers {
    private static volatile boolean stopping;

    public static void main(String[] args) throws Exception {
        List<Thread> threads = new ArrayList<>();
        for (int i = 0; i < Integer.parseInt(args[2]); i++) {
            String id = "java-" + i;
            boolean withOffsets = i % 2 == 0;
            Thread thread = new Thread(() -> produce(args[0], args[1], id, withOffsets));
            thread.start();
            threads.add(thread);
        }
        System.in.readAllBytes();
        stopping = true;
        for (Thread thread : threads) {
            thread.join();
        }
    }

    private static void produce(String bootstrap, String topic, String id, boolean withOffsets) {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "transactional.id", id);
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            ConsumerGroupMetadata group = groupMetadata(bootstrap, id);
            producer.initTransactions();
            for (long n = 0; !stopping; n++) {
                String value = id + " " + n;
                producer.beginTransaction();
                producer.send(new ProducerRecord<>(topic, value, value));
                if (withOffsets) {
                    var offsets = Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(n));
                    producer.sendOffsetsToTransaction(offsets, group);
                }
                producer.commitTransaction();
                System.out.println("committed " + id);
                Thread.sleep(ThreadLocalRandom.current().nextInt(1000));
            }
        } catch (Exception e) {
            System.out.println("failed " + id + " " + e + ", caused by " + e.getCause());
        }
    }

    private static ConsumerGroupMetadata groupMetadata(String bootstrap, String group) {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "group.id", group);
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            return consumer.groupMetadata();
        }
    }
}
