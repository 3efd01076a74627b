import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.Map;
import java.util.Set;
import org.apache.kafka.clients.admin.Admin;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.containers.KafkaContainer;
import org.testcontainers.containers.Network;
import org.testcontainers.containers.wait.strategy.Wait;
import org.testcontainers.redpanda.RedpandaContainer;
import org.testcontainers.utility.DockerImageName;

/** Release 1.19, whose modules have ZooKeeper, KRaft and Redpanda. */
class ModulesTest {
    private static final String CREATE = "kafka-topics --bootstrap-server localhost:9092 --create --topic orders";

    @ParameterizedTest
    @ValueSource(strings = {"5.4.3", "7.4.0"})
    void withZooKeeper(String tag) throws Exception {
        try (var kafka = new KafkaContainer(DockerImageName.parse("confluentinc/cp-kafka:" + tag))) {
            kafka.start();
            createTopic(kafka, CREATE, kafka.getBootstrapServers());
        }
    }

    @Test
    void withKraftOnANetwork() throws Exception {
        try (var network = Network.newNetwork();
                var kafka = new KafkaContainer(DockerImageName.parse("confluentinc/cp-kafka:7.3.3"))) {
            kafka.withKraft().withNetwork(network).start();
            Wait.forListeningPorts(KafkaContainer.KAFKA_PORT).waitUntilReady(kafka);
            createTopic(kafka, CREATE, kafka.getBootstrapServers());
        }
    }

    @Test
    void redpanda() throws Exception {
        try (var redpanda = new RedpandaContainer("docker.redpanda.com/redpandadata/redpanda:v23.1.2")) {
            redpanda.start();
            createTopic(redpanda, "rpk topic create orders", redpanda.getBootstrapServers());
        }
    }

    /** Creates a topic inside the container, and checks that a client outside sees it. */
    private static void createTopic(GenericContainer<?> container, String command, String bootstrap) throws Exception {
        var result = container.execInContainer("sh", "-c", command);
        assertEquals(0, result.getExitCode(), result.getStderr());
        try (var admin = Admin.create(Map.<String, Object>of("bootstrap.servers", bootstrap))) {
            assertEquals(Set.of("orders"), admin.listTopics().names().get());
        }
    }
}
