import java.io.FileReader;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.LongSerializer;

/**
 * A producer and a consumer group with default timeouts, which work until standard input ends. For each record, it
 * prints "acknowledged NUMBER" or "failed NUMBER EXCEPTION", and "consumed NUMBER MILLIS". The milliseconds count from
 * when the record was due, so they include the time for which send() blocks.
 *
 * <p>Arguments: a file with the properties to connect, and an empty topic, which also names the group.
 */
public class Traffic {
    private static final long INTERVAL_NANOS = TimeUnit.MILLISECONDS.toNanos(20);
    /** How long the consumer waits for acknowledged records after the producer has stopped. */
    private static final long DRAIN_NANOS = TimeUnit.SECONDS.toNanos(60);
    private static final Duration POLL = Duration.ofMillis(100);

    private static final Set<Long> acknowledged = ConcurrentHashMap.newKeySet();
    private static final Set<Long> consumed = ConcurrentHashMap.newKeySet();

    public static void main(String[] args) throws Exception {
        Properties connection = new Properties();
        try (var file = new FileReader(args[0])) {
            connection.load(file);
        }
        String topic = args[1];

        Properties group = new Properties();
        group.putAll(connection);
        group.put("group.id", topic);
        group.put("auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(group, new LongDeserializer(), new LongDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (consumer.assignment().isEmpty()) {
                consume(consumer);
            }

            Thread input = start(Traffic::awaitEndOfInput);
            Thread producer = start(() -> produce(connection, topic, input));
            while (producer.isAlive()) {
                consume(consumer);
            }

            long stopped = System.nanoTime();
            while (!consumed.containsAll(acknowledged) && System.nanoTime() - stopped < DRAIN_NANOS) {
                consume(consumer);
            }
        }
    }

    private interface Task {
        void run() throws Exception;
    }

    /** Runs a task in a thread. If the task fails, the program exits. */
    private static Thread start(Task task) {
        Thread thread = new Thread(() -> {
            try {
                task.run();
            } catch (Exception e) {
                e.printStackTrace();
                System.exit(1);
            }
        });
        thread.setDaemon(true);
        thread.start();
        return thread;
    }

    private static void awaitEndOfInput() throws Exception {
        System.in.readAllBytes();
    }

    /** Sends records whose key is their number, and whose value is when they were due. */
    private static void produce(Properties connection, String topic, Thread input) throws InterruptedException {
        try (var producer = new KafkaProducer<>(connection, new LongSerializer(), new LongSerializer())) {
            producer.partitionsFor(topic); // the client's own startup is no part of a record's time
            long start = System.nanoTime();
            for (long next = 0; input.isAlive(); next++) {
                long number = next;
                long due = start + number * INTERVAL_NANOS;
                TimeUnit.NANOSECONDS.sleep(due - System.nanoTime());
                producer.send(new ProducerRecord<>(topic, number, due), (metadata, error) -> report(number, error));
            }
        }
    }

    private static void report(long number, Exception error) {
        if (error != null) {
            System.out.println("failed " + number + " " + error);
            return;
        }
        acknowledged.add(number);
        System.out.println("acknowledged " + number);
    }

    private static void consume(KafkaConsumer<Long, Long> consumer) {
        for (var record : consumer.poll(POLL)) {
            consumed.add(record.key());
            long millis = TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - record.value());
            System.out.println("consumed " + record.key() + " " + millis);
        }
    }
}
