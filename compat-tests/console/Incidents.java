import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Like incidents.py. */
public class Incidents {
    public static void main(String[] args) {
        for (String group : List.of(args).subList(1, args.length)) {
            new Thread(() -> run(args[0], group)).start();
        }
    }

    private static void run(String servers, String group) {
        Map<String, Object> config = Map.of("bootstrap.servers", servers, "group.id", group, "enable.auto.commit", false,
                "isolation.level", "read_committed", "max.poll.records", 1, "heartbeat.interval.ms", 500,
                "max.poll.interval.ms", group.equals("storm") ? 2000 : 900_000, "default.api.timeout.ms", 900_000);
        while (true) {
            try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
                if (group.equals("assigning")) {
                    consumer.assign(List.of(new TopicPartition(group, 0)));
                } else {
                    consumer.subscribe(List.of(group));
                }
                runOnce(consumer);
            }
            sleep(1000);
        }
    }

    private static void runOnce(KafkaConsumer<String, String> consumer) {
        while (true) {
            for (var record : consumer.poll(Duration.ofSeconds(1))) {
                switch (record.value()) {
                    case "bad" -> sleep(Long.MAX_VALUE);
                    case "crash" -> {
                        sleep(3000);
                        return;
                    }
                    case "slow" -> sleep(100);
                    default -> { }
                }
                try {
                    consumer.commitSync();
                } catch (CommitFailedException | RebalanceInProgressException rebalancing) {
                    // The next poll rejoins.
                }
                if (record.value().equals("deploy")) {
                    return;
                }
            }
        }
    }

    private static void sleep(long millis) {
        try {
            Thread.sleep(millis);
        } catch (InterruptedException e) {
            throw new IllegalStateException(e);
        }
    }
}
