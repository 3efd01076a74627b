import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The driver for Kafka's Java client; see doc.go. An instance is one consumer or producer. */
public class Driver {
  private final BlockingQueue<String[]> commands = new LinkedBlockingQueue<>();
  private final Map<String, Object> config = new HashMap<>();
  private final String id;

  Driver(String id) {
    this.id = id;
    new Thread(this::run).start();
  }

  public static void main(String[] args) {
    Map<String, Driver> sessions = new HashMap<>();
    new BufferedReader(new InputStreamReader(System.in)).lines().map(line -> line.split(" "))
        .forEach(words -> sessions.computeIfAbsent(words[0], Driver::new).commands.add(words));
    System.exit(0);
  }

  private void run() {
    try {
      String[] words = commands.take();
      config.put("client.id", id);
      config.put("bootstrap.servers", words[2]);
      if (words[1].equals("consume")) {
        consume(words[3], Long.parseLong(words[4]), Integer.parseInt(words[5]), words[6]);
      } else {
        produce(words[3], words[4]);
      }
    } catch (Exception e) {
      System.out.println(id + " error " + e + ", caused by " + e.getCause());
    }
  }

  private void consume(String topic, long offset, int fetchBytes, String isolation) {
    if (fetchBytes > 0) config.put("max.partition.fetch.bytes", fetchBytes);
    if (!isolation.equals("default")) config.put("isolation.level", isolation);

    try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
      var partition = new TopicPartition(topic, 0);
      consumer.assign(List.of(partition));
      if (offset < 0) {
        consumer.seekToBeginning(List.of(partition));
      } else {
        consumer.seek(partition, offset);
      }
      while (commands.isEmpty()) {
        for (var r : consumer.poll(Duration.ofMillis(200))) {
          System.out.println(id + " record " + r.offset() + " " + r.key() + " " + Objects.toString(r.value(), ""));
        }
      }
    }
  }

  private void produce(String topic, String mode) throws Exception {
    boolean transactional = mode.equals("transactional");
    config.put("enable.idempotence", !mode.equals("plain"));
    if (transactional) config.put("transactional.id", id);

    try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
      if (transactional) producer.initTransactions();
      for (String[] words = commands.take(); words[1].equals("send"); words = commands.take()) {
        if (transactional) producer.beginTransaction();
        producer.send(new ProducerRecord<>(topic, words[2], words[2])).get();
        if (transactional) producer.commitTransaction();
        System.out.println(id + " sent");
      }
    }
  }
}
