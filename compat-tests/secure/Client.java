import java.io.FileReader;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.ExecutionException;

import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Logs in with the settings of a file and does one thing: "topics" lists them, "write TOPIC" sends a record, "read TOPIC GROUP" reads one.
 * "stay TOPIC" sends records for longer than a session lasts, and fails if a connection ends.
 * It prints "works", or the class of the error.
 */
public final class Client {
    /**
     * A session lasts 5 seconds, and the client re-authenticates after at most 4.75. It sends nothing until then, because a delayed
     * request could arrive after the session has expired, and the broker would be right to close the connection.
     */
    private static final Duration SILENCE = Duration.ofMillis(4800);
    /** How long it sends records after that. */
    private static final Duration STAY = Duration.ofMillis(2200);
    private static final Duration PATIENCE = Duration.ofSeconds(60);

    public static void main(String[] args) throws Exception {
        Properties settings = new Properties();
        try (FileReader file = new FileReader(args[0])) {
            settings.load(file);
        }
        settings.put("request.timeout.ms", (int) PATIENCE.toMillis());
        settings.put("default.api.timeout.ms", (int) PATIENCE.toMillis());
        String outcome = "works";
        try {
            use(settings, args);
        } catch (ExecutionException e) {
            outcome = e.getCause().getClass().getSimpleName();
        } catch (KafkaException e) {
            outcome = e.getClass().getSimpleName();
        }
        System.out.println(outcome);
    }

    private static void use(Properties settings, String[] args) throws Exception {
        switch (args[1]) {
            case "topics" -> {
                try (Admin admin = Admin.create(settings)) {
                    admin.listTopics().names().get();
                }
            }
            case "write" -> {
                settings.put("max.block.ms", PATIENCE.toMillis());
                try (KafkaProducer<String, String> producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
                    producer.send(new ProducerRecord<>(args[2], "from Java")).get();
                }
            }
            case "stay" -> {
                settings.put("enable.idempotence", "false");
                settings.put("retries", 0);
                try (KafkaProducer<String, String> producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
                    producer.send(new ProducerRecord<>(args[2], "from Java")).get();
                    Thread.sleep(SILENCE.toMillis());
                    long end = System.nanoTime() + STAY.toNanos();
                    while (System.nanoTime() < end) {
                        producer.send(new ProducerRecord<>(args[2], "from Java")).get();
                        Thread.sleep(100);
                    }
                }
            }
            case "read" -> {
                settings.put("group.id", args[3]);
                settings.put("auto.offset.reset", "earliest");
                try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
                    consumer.subscribe(List.of(args[2]));
                    if (consumer.poll(PATIENCE).isEmpty()) {
                        throw new KafkaException("nothing to read");
                    }
                }
            }
            default -> throw new IllegalArgumentException(args[1]);
        }
    }
}
