package example;

import static io.github.kbroker.Condition.group;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import io.github.kbroker.Failure;
import io.github.kbroker.Fault;
import io.github.kbroker.FrozenClock;
import io.github.kbroker.KafkaGroups;
import io.github.kbroker.KafkaRecord;
import io.github.kbroker.Kbroker;
import io.github.kbroker.KbrokerExtension;
import io.github.kbroker.Requests;
import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.avro.Schema;
import org.apache.avro.SchemaBuilder;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.generic.GenericRecord;
import org.apache.avro.generic.GenericRecordBuilder;
import org.apache.avro.io.EncoderFactory;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests of a service that keeps running between tests. None sleeps. The twelfth is {@link SideBySideTest}. */
@KafkaGroups("billing")
class BillingTest {
  @RegisterExtension
  static final KbrokerExtension kafka = new KbrokerExtension("orders:3", "orders.dlq");

  static Billing billing;

  @BeforeAll
  static void startBilling() {
    billing = new Billing(kafka.bootstrap());
  }

  @AfterAll
  static void stopBilling() {
    billing.close();
  }

  @Test
  void aConsumerCatchesUp() {
    int before = billing.total.get();
    kafka.produce("orders", "1", "2", "3");
    kafka.caughtUp("billing");
    assertEquals(before + 6, billing.total.get());
  }

  @Test
  void aCommitFailsTwice() {
    Requests commits = Requests.of("OffsetCommit").group("billing");
    try (Fault fault = kafka.fail(commits, Failure.error("COORDINATOR_LOAD_IN_PROGRESS").times(2))) {
      kafka.produce("orders", "5");
      kafka.caughtUp("billing");
      assertEquals(2, fault.hits());
    }
  }

  @Test
  void aSessionTimesOut() {
    String before = kafka.group("billing").members().get(0).id();
    try (FrozenClock clock = kafka.frozen()) {
      assertEquals(1, clock.advance(Duration.ofSeconds(46)).membersExpired()); // a session lasts 45 seconds
    }
    kafka.await(group("billing").stable().members(1));
    assertNotEquals(before, kafka.group("billing").members().get(0).id());
  }

  @Test
  void exactlyThreeRequests() throws Exception {
    try (Producer<byte[], byte[]> shop = producer(kafka, Map.of("client.id", "shop"))) {
      for (int i = 0; i < 3; i++) shop.send(record("orders", "1")).get();
    }
    assertEquals(3, kafka.countRequests(Requests.of("Produce").clientId("shop")));
  }

  @Test
  void aPoisonedRecordGoesToTheDeadLetterTopic() {
    kafka.produce("orders", "5", "five");
    KafkaRecord rejected = kafka.records("orders.dlq", 1).get(0);
    assertEquals("five", rejected.text());
    assertEquals("NumberFormatException", rejected.headerText("reason"));
  }

  @Test
  void aRebalance() {
    try (Billing second = new Billing(kafka.bootstrap())) {
      kafka.await(group("billing").stable().members(2).assigned(3));
      assertEquals(List.of(1, 2),
          kafka.group("billing").members().stream().map(m -> m.partitions().get("orders").size()).sorted().toList());
    }
    kafka.await(group("billing").stable().members(1).assigned(3));
  }

  @Test
  void aTransactionIsFenced() throws Exception {
    kafka.createTopic("payments", 1);
    try (Producer<byte[], byte[]> old = producer(kafka, Map.of("transactional.id", "till"));
        Producer<byte[], byte[]> successor = producer(kafka, Map.of("transactional.id", "till"))) {
      old.initTransactions();
      old.beginTransaction();
      old.send(record("payments", "from the old one")).get();

      successor.initTransactions();
      successor.beginTransaction();
      successor.send(record("payments", "from the new one"));
      successor.commitTransaction();

      assertThrows(ProducerFencedException.class, old::commitTransaction);
    }
    assertEquals(List.of("from the new one"), texts(kafka.records("payments", 1)));
  }

  @Test
  void anAvroRecord() throws Exception {
    Schema schema = SchemaBuilder.record("Invoice").fields().requiredInt("sum").endRecord();
    int id = kafka.registerSchema("invoices-value", schema.toString());
    // What a serializer with schema.registry.url = kafka.registryUrl() writes: a zero, the schema's id, and Avro.
    ByteArrayOutputStream value = new ByteArrayOutputStream();
    value.write(ByteBuffer.allocate(5).put((byte) 0).putInt(id).array());
    GenericRecord invoice = new GenericRecordBuilder(schema).set("sum", 5).build();
    new GenericDatumWriter<>(schema).write(invoice, EncoderFactory.get().directBinaryEncoder(value, null));
    try (Producer<byte[], byte[]> shop = producer(kafka, Map.of())) {
      shop.send(new ProducerRecord<>("invoices", value.toByteArray()));
    }
    assertEquals(Map.of("sum", 5), kafka.records("invoices", 1).get(0).json());
  }

  @ParameterizedTest
  @ValueSource(strings = {"first", "second"})
  void aResetBetweenTests(String value) {
    kafka.produce("orders", value);
    kafka.caughtUp("billing");
    assertEquals(List.of(value), texts(kafka.records("orders.dlq", 0)));
  }

  @Test
  void aBrokerIsLost() throws Exception {
    try (Kbroker cluster = kafka.cluster(3, "orders"); Producer<byte[], byte[]> shop = producer(cluster, Map.of())) {
      shop.send(record("orders", "before")).get();
      cluster.broker(cluster.leader("orders", 0), Kbroker.Action.KILL);
      shop.send(record("orders", "after")).get();
      assertEquals(List.of("before", "after"), texts(cluster.records("orders", 2)));
    }
  }

  @Test
  void aWeekOfRetention() {
    kafka.produce("audit", "paid");
    kafka.advance(Duration.ofDays(6));
    assertEquals(1, kafka.records("audit", 0).size());
    kafka.advance(Duration.ofDays(2));
    assertEquals(List.of(), kafka.records("audit", 0));
  }

  private static Producer<byte[], byte[]> producer(Kbroker at, Map<String, Object> settings) {
    Map<String, Object> all = new HashMap<>(settings);
    all.put("bootstrap.servers", at.bootstrap());
    return new KafkaProducer<>(all, new ByteArraySerializer(), new ByteArraySerializer());
  }

  private static ProducerRecord<byte[], byte[]> record(String topic, String value) {
    return new ProducerRecord<>(topic, value.getBytes(UTF_8));
  }

  static List<String> texts(List<KafkaRecord> records) {
    return records.stream().map(KafkaRecord::text).toList();
  }
}
