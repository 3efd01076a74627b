import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Queue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.processor.api.Processor;
import org.apache.kafka.streams.state.Stores;

/** The services of Java's clients; see suites_test.go. */
public final class Services {
  private static final Duration POLL = Duration.ofMillis(200);
  private static final Map<String, Queue<String>> HANDLED = new ConcurrentHashMap<>();

  private final String kind;
  private final List<String> topics;
  private final Queue<String> handled = new ConcurrentLinkedQueue<>();
  private final Map<String, Object> common = new HashMap<>();

  private Services(String servers, boolean ownClientId, String kind) {
    this.kind = kind;
    topics = List.of(kind + "-a", kind + "-b");
    common.put("bootstrap.servers", servers);
    if (ownClientId) common.put("client.id", kind);
    HANDLED.put(kind, handled);
  }

  public static void main(String[] args) throws Exception {
    PrintStream output = System.out;
    System.setOut(System.err); // for the clients' logs
    for (String kind : List.of(args).subList(2, args.length)) {
      new Thread(new Services(args[0], args[1].equals("own"), kind)::run, kind).start();
    }
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String kind = input.readLine(); kind != null; kind = input.readLine()) {
      StringBuilder line = new StringBuilder("handled");
      Queue<String> values = HANDLED.get(kind);
      while (!values.isEmpty()) line.append(' ').append(values.remove());
      output.println(line);
    }
    Runtime.getRuntime().halt(0);
  }

  private void run() {
    switch (kind) {
      case "classic" -> consume(member("heartbeat.interval.ms", 1000));
      case "consumer" -> consume(member("group.protocol", "consumer"));
      case "share" -> share();
      case "streams" -> stream();
      case "reader" -> read();
      case "copier" -> copy();
      default -> throw new IllegalArgumentException(kind);
    }
  }

  private Map<String, Object> settings(Object... pairs) {
    Map<String, Object> all = new HashMap<>(common);
    for (int i = 0; i < pairs.length; i += 2) all.put((String) pairs[i], pairs[i + 1]);
    return all;
  }

  private KafkaConsumer<String, String> consumer(Map<String, Object> settings) {
    settings.putAll(Map.of("auto.offset.reset", "earliest", "enable.auto.commit", false));
    return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
  }

  private KafkaConsumer<String, String> member(String setting, Object value) {
    KafkaConsumer<String, String> consumer = consumer(settings("group.id", kind, setting, value));
    consumer.subscribe(topics);
    return consumer;
  }

  /** Repeats a step for ever. After a failed commit, the records arrive again. */
  private void repeat(Runnable step) {
    while (true) {
      try {
        step.run();
      } catch (KafkaException | IllegalStateException e) {
        // With group.protocol=consumer, poll throws the latter if a new leader epoch arrives while it collects records.
        System.err.println(kind + ": " + e);
      }
    }
  }

  /** Returns whether there were records. */
  private boolean handle(ConsumerRecords<String, String> records) {
    records.forEach(record -> handled.add(record.value()));
    return !records.isEmpty();
  }

  private void consume(KafkaConsumer<String, String> consumer) {
    repeat(() -> {
      ConsumerRecords<String, String> records = consumer.poll(POLL);
      if (handle(records)) consumer.commitSync(records.nextOffsets());
    });
  }

  private void share() {
    KafkaShareConsumer<String, String> consumer =
        new KafkaShareConsumer<>(settings("group.id", kind), new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(topics.subList(0, 1));
    repeat(() -> {
      if (handle(consumer.poll(POLL))) consumer.commitSync();
    });
  }

  private void stream() {
    StreamsBuilder builder = new StreamsBuilder();
    builder.<String, String>stream(topics).foreach((key, value) -> handled.add(value));
    start(builder);
  }

  private void start(StreamsBuilder builder) {
    Properties properties = new Properties();
    properties.putAll(settings("application.id", kind, "group.protocol", "streams", "commit.interval.ms", 100,
        "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class,
        "state.dir", System.getenv("TMPDIR")));
    // It doesn't look for the new leader after a failed ListOffsets request.
    properties.put("metadata.max.age.ms", 5000);
    new KafkaStreams(builder.build(), properties).start();
  }

  /** Reads one topic into a global store, as a GlobalKTable does, and the other with a plain consumer. */
  private void read() {
    StreamsBuilder builder = new StreamsBuilder();
    builder.addGlobalStore(
        Stores.keyValueStoreBuilder(Stores.inMemoryKeyValueStore("global"), Serdes.String(), Serdes.String()),
        topics.get(0), Consumed.with(Serdes.String(), Serdes.String()), () -> new Processor<>() {
          @Override
          public void process(org.apache.kafka.streams.processor.api.Record<String, String> record) {
            handled.add(record.value());
          }
        });
    start(builder);

    KafkaConsumer<String, String> consumer = consumer(settings());
    consumer.assign(List.of(new TopicPartition(topics.get(1), 0), new TopicPartition(topics.get(1), 1)));
    repeat(() -> handle(consumer.poll(POLL)));
  }

  private void copy() {
    KafkaProducer<String, String> producer =
        new KafkaProducer<>(settings("transactional.id", kind), new StringSerializer(), new StringSerializer());
    producer.initTransactions();
    KafkaConsumer<String, String> consumer = member("heartbeat.interval.ms", 1000);
    repeat(() -> {
      ConsumerRecords<String, String> records = consumer.poll(POLL);
      if (records.isEmpty()) return;
      producer.beginTransaction();
      try {
        records.forEach(record -> producer.send(new ProducerRecord<>("copies", record.value())));
        producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
        producer.commitTransaction();
      } catch (KafkaException e) {
        System.err.println(kind + ": " + e);
        producer.abortTransaction();
        consumer.seekToBeginning(consumer.assignment());
        consumer.committed(consumer.assignment()).forEach((partition, offset) -> {
          if (offset != null) consumer.seek(partition, offset.offset());
        });
      }
    });
  }
}
