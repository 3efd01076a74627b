import java.io.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;

import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.serialization.*;

/**
 * A transactional producer and a KIP-848 consumer, whose bootstrap address leads to another cluster after they have
 * printed "ready" and read a line. With the argument "inside", a transaction is open at that moment. The program prints
 * each error that the application has to handle, and at the end how the records were consumed.
 */
public class AddressChange {
    static final int TRANSACTIONS = 10;
    static final Map<String, Integer> seen = new ConcurrentHashMap<>();
    static final Properties common = new Properties();

    static KafkaProducer<String, String> newProducer() {
        Properties p = new Properties();
        p.putAll(common);
        p.put("transactional.id", "payments");
        p.put("transaction.timeout.ms", "15000");
        var producer = new KafkaProducer<>(p, new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        return producer;
    }

    static void consume() {
        Properties p = new Properties();
        p.putAll(common);
        p.putAll(Map.of("group.id", "billing", "group.protocol", "consumer", "auto.offset.reset", "earliest",
            "isolation.level", "read_committed", "enable.auto.commit", "false"));
        try (var consumer = new KafkaConsumer<>(p, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("orders"));
            while (true) {
                var records = consumer.poll(Duration.ofMillis(100));
                if (records.isEmpty()) continue;
                try {
                    consumer.commitSync();
                } catch (CommitFailedException | RetriableException e) {
                    System.err.println("commit: " + e);
                }
                records.forEach(r -> seen.merge(r.value(), 1, Integer::sum));
            }
        } catch (RuntimeException e) {
            System.out.println("the consumer failed: " + e);
        }
    }

    static void awaitRecords(int n) throws InterruptedException {
        for (int i = 0; i < 1800 && seen.size() < n; i++) Thread.sleep(50);
    }

    static void changeAddress() throws Exception {
        awaitRecords(TRANSACTIONS);
        System.out.println("ready");
        new BufferedReader(new InputStreamReader(System.in)).readLine();
    }

    public static void main(String[] args) throws Exception {
        common.put("bootstrap.servers", args[0]);
        boolean inside = args[1].equals("inside"), changed = false;
        Thread consumer = new Thread(AddressChange::consume);
        consumer.setDaemon(true);
        consumer.start();
        var producer = newProducer();
        for (int n = 0; n < TRANSACTIONS; ) {
            boolean change = !changed && n == TRANSACTIONS / 2;
            changed |= change;
            try {
                if (change && !inside) changeAddress();
                producer.beginTransaction();
                producer.send(new ProducerRecord<>("orders", 0, null, n + "a"));
                producer.flush();
                if (change && inside) changeAddress();
                producer.send(new ProducerRecord<>("orders", 1, null, n + "b"));
                producer.commitTransaction();
                n++;
            } catch (KafkaException e) {
                System.err.println("transaction: " + e + ", " + e.getCause());
                System.out.println("a new producer was needed");
                producer.close(Duration.ZERO);
                producer = newProducer();
            }
        }
        producer.close();
        awaitRecords(2 * TRANSACTIONS);
        System.out.println(seen.size() + " records, " + seen.values().stream().filter(n -> n > 1).count() + " duplicates");
    }
}
