import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The billing service for the Java client; see scenarios_test.go. */
public class Billing implements Runnable, ConsumerRebalanceListener {
  private static final long FLUSH_MILLIS = 2500;

  private final KafkaConsumer<String, String> consumer;
  private final KafkaProducer<String, String> producer;
  private final boolean auto;
  private final List<String> bugs;
  private final Map<TopicPartition, Long> next = new HashMap<>();
  private final Set<String> customers = new HashSet<>();
  private final List<ConsumerRecord<String, String>> buffer = new ArrayList<>();
  private final Map<TopicPartition, OffsetAndMetadata> uncommitted = new HashMap<>();
  private long flushAt;
  private volatile boolean stopped;

  public static void main(String[] args) throws IOException {
    Map<String, Billing> instances = new HashMap<>();
    BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
    for (String line = in.readLine(); line != null; line = in.readLine()) {
      String[] words = line.split(" ");
      if (words.length == 1) {
        instances.remove(words[0]).stopped = true;
        continue;
      }
      instances.put(words[0], new Billing(words[1], words[2], words[3].equals("auto"), List.of(words[4].split(","))));
      new Thread(instances.get(words[0])).start();
    }
    System.exit(0);
  }

  Billing(String servers, String protocol, boolean auto, List<String> bugs) {
    this.auto = auto;
    this.bugs = bugs;
    consumer = new KafkaConsumer<>(Map.of("bootstrap.servers", servers, "group.id", "billing", "group.protocol", protocol,
        "auto.offset.reset", "earliest", "enable.auto.commit", auto), new StringDeserializer(), new StringDeserializer());
    producer = new KafkaProducer<>(Map.of("bootstrap.servers", servers), new StringSerializer(), new StringSerializer());
  }

  @Override
  public void run() {
    try (producer; consumer) {
      consumer.subscribe(List.of("customers", "orders"), this);
      while (!stopped) {
        consumer.poll(Duration.ofMillis(200)).forEach(this::take);
        if (!uncommitted.isEmpty() && System.currentTimeMillis() >= flushAt) flush();
      }
    }
  }

  private void take(ConsumerRecord<String, String> record) {
    TopicPartition partition = new TopicPartition(record.topic(), record.partition());
    if (uncommitted.isEmpty()) flushAt = System.currentTimeMillis() + (auto ? 0 : FLUSH_MILLIS);
    uncommitted.put(partition, new OffsetAndMetadata(record.offset() + 1));
    long expected = next.getOrDefault(partition, 0L);
    boolean duplicate = bugs.contains("offset-gaps") ? record.offset() != expected : record.offset() < expected;
    if (!duplicate || bugs.contains("redelivery")) {
      next.put(partition, record.offset() + 1);
      buffer.add(record);
    }
  }

  private void flush() {
    List<ConsumerRecord<String, String>> records = List.copyOf(buffer);
    buffer.clear();
    for (ConsumerRecord<String, String> record : records) {
      if (record.topic().equals("customers")) customers.add(record.value());
      else if (customers.contains(record.value().split(":")[0])) send(record.value());
      else if (!bugs.contains("late-partition")) buffer.add(record);
    }
    if (!buffer.isEmpty()) return;
    Map<TopicPartition, OffsetAndMetadata> offsets = Map.copyOf(uncommitted);
    uncommitted.clear();
    try {
      if (!auto && !offsets.isEmpty()) consumer.commitSync(offsets);
    } catch (KafkaException e) { // the records are delivered again
      System.out.println(e);
    }
  }

  private void send(String invoice) {
    try {
      producer.send(new ProducerRecord<>("invoices", invoice)).get();
    } catch (ExecutionException | InterruptedException e) {
      if (!bugs.contains("rejected-batch") && !stopped) send(invoice);
    }
  }

  @Override
  public void onPartitionsRevoked(Collection<TopicPartition> revoked) {
    if (revoked.isEmpty()) return;
    if (bugs.contains("rebalance")) buffer.clear();
    else flush();
    uncommitted.keySet().removeAll(revoked);
  }

  @Override
  public void onPartitionsLost(Collection<TopicPartition> lost) {
    uncommitted.keySet().removeAll(lost);
    onPartitionsRevoked(lost);
  }

  @Override
  public void onPartitionsAssigned(Collection<TopicPartition> assigned) {}
}
