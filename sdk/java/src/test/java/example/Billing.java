package example;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.WakeupException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The service that the examples test. It totals the order amounts; invalid orders go to orders.dlq. */
final class Billing implements AutoCloseable {
  final AtomicInteger total = new AtomicInteger();
  private final Consumer<String, String> orders;
  private final Producer<String, String> rejects;
  private final Thread thread = new Thread(this::run);

  Billing(String bootstrap) {
    orders = new KafkaConsumer<>(Map.of(
        "bootstrap.servers", bootstrap,
        "group.id", "billing",
        "auto.offset.reset", "earliest",
        "enable.auto.commit", false,
        "heartbeat.interval.ms", 100, // to detect a rebalance quickly
        "fetch.max.wait.ms", 50), new StringDeserializer(), new StringDeserializer());
    rejects = new KafkaProducer<>(Map.of("bootstrap.servers", bootstrap), new StringSerializer(),
        new StringSerializer());
    thread.start();
  }

  private void run() {
    try (orders; rejects) {
      orders.subscribe(List.of("orders"));
      while (true) bill(orders.poll(Duration.ofSeconds(1)));
    } catch (WakeupException e) {
      // closed
    }
  }

  private void bill(ConsumerRecords<String, String> records) {
    if (records.isEmpty()) return;
    records.forEach(order -> {
      try {
        total.addAndGet(Integer.parseInt(order.value()));
      } catch (NumberFormatException e) {
        ProducerRecord<String, String> rejected = new ProducerRecord<>("orders.dlq", order.value());
        rejected.headers().add("reason", e.getClass().getSimpleName().getBytes(UTF_8));
        rejects.send(rejected);
      }
    });
    rejects.flush();
    try {
      orders.commitSync();
    } catch (CommitFailedException | RebalanceInProgressException e) {
      // A rebalance made the commit fail, so the partitions' new owner reads these orders again.
    }
  }

  @Override
  public void close() {
    orders.wakeup();
    try {
      thread.join();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }
}
