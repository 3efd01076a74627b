import java.time.Duration;
import java.util.*;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.serialization.*;

/** The services that report_test.go describes. */
public class Shop {
  static final Properties config = new Properties();

  public static void main(String[] args) throws Exception {
    config.put("client.id", "shop");
    config.put("group.id", "billing");
    config.put("auto.offset.reset", "earliest");
    config.put("enable.auto.commit", "false");
    for (String property : Arrays.copyOfRange(args, 1, args.length)) {
      String[] parts = property.split("=", 2);
      config.put(parts[0], parts[1]);
    }
    if (config.containsKey("sasl.password")) {
      config.put("sasl.jaas.config", "org.apache.kafka.common.security.plain.PlainLoginModule required username=\""
          + config.get("sasl.username") + "\" password=\"" + config.get("sasl.password") + "\";");
    }
    switch (args[0]) {
      case "produce" -> {
        try (var producer = producer()) {
          producer.send(new ProducerRecord<>(config.getProperty("topic"), "order"));
        }
      }
      case "produce-without-flush" -> {
        producer().send(new ProducerRecord<>(config.getProperty("topic"), "order"));
        Thread.sleep(200);
      }
      case "healthy" -> healthy();
      default -> bill(args[0]);
    }
    System.exit(0);
  }

  static KafkaProducer<String, String> producer() {
    return new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
  }

  static KafkaConsumer<String, String> consumer(String topic) {
    var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(List.of(topic));
    return consumer;
  }

  static void awaitRecords(KafkaConsumer<String, String> consumer) {
    while (consumer.poll(Duration.ofMillis(100)).isEmpty()) {}
  }

  static void bill(String action) throws Exception {
    try (var producer = producer(); var consumer = consumer("orders")) {
      awaitRecords(consumer);
      if (action.equals("bill-slowly")) {
        System.out.println("received");
        System.in.read();
      }
      if (action.equals("bill-after-commit")) consumer.commitSync();
      producer.send(new ProducerRecord<>("invoices", "invoice")).get();
      try {
        consumer.commitSync();
      } catch (KafkaException e) {
        System.out.println(e);
      }
    }
  }

  static void healthy() throws Exception {
    try (var admin = Admin.create(config)) {
      admin.createTopics(List.of(new NewTopic("orders", 1, (short) 1))).all().get();
    } catch (ExecutionException e) {
      if (!(e.getCause() instanceof TopicExistsException)) throw e;
    }
    try (var producer = producer()) {
      producer.send(new ProducerRecord<>("drafts", "order")).get();
    }
    config.put("transactional.id", "shop");
    try (var producer = producer(); var consumer = consumer("drafts")) {
      producer.initTransactions();
      awaitRecords(consumer);
      consumer.commitSync();
      for (int i = 0; i < 2; i++) {
        producer.beginTransaction();
        producer.send(new ProducerRecord<>("invoices", "invoice"));
        producer.commitTransaction();
      }
    }
  }
}
