import static org.junit.jupiter.api.Assertions.assertEquals;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.testcontainers.containers.KafkaContainer;

/** The Kafka module of the release in the property testcontainers.version, with its default image. */
class OldModuleTest {
    @Test
    void theBrokerAdvertisesItsPublishedPort(@TempDir Path home) throws Exception {
        // Before 1.15, only this file turns off the startup checks, which need a container of Alpine.
        Files.writeString(home.resolve(".testcontainers.properties"), "checks.disable=true\n");
        System.setProperty("user.home", home.toString());

        try (var kafka = new KafkaContainer()) {
            kafka.start();
            var create = "kafka-topics --zookeeper localhost:2181 --create --topic orders --partitions 1 --replication-factor 1";
            var result = kafka.execInContainer("sh", "-c", create);
            assertEquals(0, result.getExitCode(), result.getStderr());

            try (var admin = Admin.create(Map.<String, Object>of("bootstrap.servers", kafka.getBootstrapServers()))) {
                var topic = admin.describeTopics(List.of("orders")).allTopicNames().get().get("orders");
                assertEquals(kafka.getMappedPort(KafkaContainer.KAFKA_PORT), topic.partitions().get(0).leader().port());
            }
        }
    }
}
