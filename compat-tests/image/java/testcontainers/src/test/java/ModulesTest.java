import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.DisabledIfEnvironmentVariable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.containers.Network;
import org.testcontainers.containers.output.OutputFrame.OutputType;
import org.testcontainers.containers.startupcheck.OneShotStartupCheckStrategy;
import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.redpanda.RedpandaContainer;
import org.testcontainers.utility.DockerImageName;

/** Testcontainers for Java starts kbroker's image in the place of Apache's, Confluent's and Redpanda's. */
class ModulesTest {
    private static final String CREATE = " --bootstrap-server localhost:9092 --create --topic orders --partitions 3";

    @ParameterizedTest
    @ValueSource(strings = {"apache/kafka:4.1.1", "apache/kafka-native:4.1.1"})
    void apache(String image) throws Exception {
        try (var kafka = new KafkaContainer(image)) {
            start(kafka);
            run(kafka, "/opt/kafka/bin/kafka-topics.sh" + CREATE);
            exchange(kafka.getBootstrapServers());
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"confluentinc/cp-kafka:7.6.0", "confluentinc/cp-kafka:8.1.0"})
    void confluent(String image) throws Exception {
        try (var kafka = new ConfluentKafkaContainer(image)) {
            start(kafka);
            run(kafka, "kafka-topics" + CREATE);
            exchange(kafka.getBootstrapServers());
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    @SuppressWarnings("deprecation")
    void deprecated(boolean kraft) throws Exception {
        var image = DockerImageName.parse("confluentinc/cp-kafka:7.6.0");
        try (var kafka = new org.testcontainers.containers.KafkaContainer(image)) {
            if (kraft) {
                kafka.withKraft();
            }
            start(kafka);
            run(kafka, "kafka-topics" + CREATE);
            exchange(kafka.getBootstrapServers().replace("PLAINTEXT://", ""));
        }
    }

    @Test
    void redpanda() throws Exception {
        try (var redpanda = new RedpandaContainer("redpandadata/redpanda:v24.1.2")) {
            start(redpanda);
            run(redpanda, "rpk topic create orders -p 3");
            exchange(redpanda.getBootstrapServers());
        }
    }

    @Test
    @DisabledIfEnvironmentVariable(named = "WITHOUT_ENGINE", matches = ".+")
    void secondContainerOnTheSameNetwork() throws Exception {
        try (var network = Network.newNetwork();
                var kafka = new KafkaContainer("apache/kafka:4.1.1").withNetwork(network).withListener("kafka:19092")) {
            start(kafka);
            run(kafka, "/opt/kafka/bin/kafka-topics.sh" + CREATE);
            exchange(kafka.getBootstrapServers());
            try (var client = new GenericContainer<>("apache/kafka:4.1.1")) {
                client.withNetwork(network)
                        .withCommand(("/opt/kafka/bin/kafka-console-consumer.sh --bootstrap-server kafka:19092"
                                + " --topic orders --from-beginning --max-messages 1").split(" "))
                        .withStartupCheckStrategy(new OneShotStartupCheckStrategy())
                        .start();
                assertEquals("from the host", client.getLogs(OutputType.STDOUT).strip());
            }
        }
    }

    private static void start(GenericContainer<?> container) {
        long began = System.nanoTime();
        container.start();
        long took = (System.nanoTime() - began) / 1_000_000;
        System.out.println(container.getClass().getName() + " started in " + took + " ms");
    }

    private static void run(GenericContainer<?> container, String command) throws Exception {
        var result = container.execInContainer(command.split(" "));
        assertEquals(0, result.getExitCode(), result.getStdout() + result.getStderr());
    }

    /** Writes a record to the topic orders, which exists, reads it as a group, and commits. */
    private static void exchange(String bootstrap) throws Exception {
        var settings = new Properties();
        settings.putAll(Map.of("bootstrap.servers", bootstrap, "group.id", "billing", "auto.offset.reset", "earliest"));
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
                var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
                var admin = Admin.create(settings)) {
            var written = producer.send(new ProducerRecord<>("orders", "from the host")).get();
            consumer.subscribe(List.of("orders"));
            var deadline = System.nanoTime() + Duration.ofMinutes(1).toNanos();
            var records = consumer.poll(Duration.ofSeconds(1));
            while (records.isEmpty() && System.nanoTime() < deadline) {
                records = consumer.poll(Duration.ofSeconds(1));
            }
            assertEquals("from the host", records.iterator().next().value());
            consumer.commitSync();
            var offsets = admin.listConsumerGroupOffsets("billing").partitionsToOffsetAndMetadata().get();
            assertNotNull(offsets.get(new TopicPartition("orders", written.partition())));
        }
    }
}
