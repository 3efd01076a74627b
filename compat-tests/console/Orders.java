import java.io.PrintStream;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Like orders.py. While it is stuck, it pauses its partition and keeps polling. */
public class Orders {
    private static final Duration POLL = Duration.ofMillis(200);
    private static final PrintStream OUT = System.out;

    public static void main(String[] args) throws InterruptedException {
        System.setOut(System.err); // for the client's log
        String servers = args[0], group = args[1], commits = args[2];
        boolean exactlyOnce = commits.equals("exactly-once");
        Map<String, Object> config = Map.of("bootstrap.servers", servers, "group.id", group, "group.instance.id", group,
                "isolation.level", "read_committed", "enable.auto.commit", commits.equals("auto"),
                "max.poll.records", exactlyOnce ? 1 : 500);
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(group));
        if (exactlyOnce) {
            transact(consumer, servers, group);
        } else {
            consume(consumer, commits);
        }
    }

    private static void consume(KafkaConsumer<String, String> consumer, String commits) {
        while (true) {
            var records = consumer.poll(POLL);
            for (var record : records) {
                if (record.value().equals("bad")) {
                    OUT.println("stuck");
                    consumer.pause(consumer.assignment());
                    break;
                }
                OUT.println(record.offset());
            }
            if (!records.isEmpty() && consumer.paused().isEmpty() && commits.equals("batch")) {
                try {
                    consumer.commitSync();
                } catch (CommitFailedException evicted) {
                    // The next poll rejoins.
                }
            }
        }
    }

    private static void transact(KafkaConsumer<String, String> consumer, String servers, String group)
            throws InterruptedException {
        Map<String, Object> config = Map.of("bootstrap.servers", servers, "transactional.id", group);
        var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        while (true) {
            for (var record : consumer.poll(POLL)) {
                producer.beginTransaction();
                try {
                    var offsets = Map.of(new TopicPartition(group, 0), new OffsetAndMetadata(record.offset() + 1));
                    producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
                    Thread.sleep(300); // so that the offset is pending most of the time
                    producer.commitTransaction();
                    OUT.println(record.offset());
                } catch (CommitFailedException evicted) {
                    producer.abortTransaction();
                }
            }
        }
    }
}
