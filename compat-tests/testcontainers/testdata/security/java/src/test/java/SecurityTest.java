import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.github.dockerjava.api.command.InspectContainerResponse;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.errors.SaslAuthenticationException;
import org.junit.jupiter.api.Test;
import org.testcontainers.images.builder.Transferable;
import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.MountableFile;

class SecurityTest {
  private static final String KEYS = System.getenv("KEYS");
  private static final String PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule";
  private static final String SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule";
  private static final String JAAS_FILE = "/etc/kafka/secrets/jaas.conf";

  @Test
  void plainOverTls() throws Exception {
    try (KafkaContainer kafka = new KafkaContainer("apache/kafka:4.1.1")) {
      kafka
          .withEnv("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "PLAINTEXT:SASL_SSL,BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT")
          .withEnv("KAFKA_SASL_ENABLED_MECHANISMS", "PLAIN")
          .withEnv("KAFKA_OPTS", "-Djava.security.auth.login.config=" + JAAS_FILE)
          .withEnv("KAFKA_SSL_KEYSTORE_FILENAME", "keys.p12")
          .withEnv("KAFKA_SSL_KEYSTORE_CREDENTIALS", "password")
          .withEnv("KAFKA_SSL_KEY_CREDENTIALS", "password")
          .withCopyFileToContainer(MountableFile.forHostPath(KEYS), "/etc/kafka/secrets")
          .withCopyToContainer(
              Transferable.of("KafkaServer { " + PLAIN + " required user_alice=\"secret\"; };"), JAAS_FILE)
          .start();
      checkLogin(kafka.getBootstrapServers(), "SASL_SSL", "PLAIN", PLAIN);
    }
  }

  @Test
  void scramUserOfTheFormat() throws Exception {
    String format =
        "kafka-storage format --ignore-formatted -t $CLUSTER_ID -c /etc/kafka/kafka.properties"
            + " --add-scram SCRAM-SHA-256=[name=alice,password=secret]";
    try (ConfluentKafkaContainer kafka =
        new ConfluentKafkaContainer("confluentinc/cp-kafka:7.7.0") {
          @Override
          protected void containerIsStarting(InspectContainerResponse container) {
            try {
              execInContainer("bash", "-c", "echo '" + format + "' >> /etc/confluent/docker/configure");
            } catch (IOException | InterruptedException e) {
              throw new IllegalStateException(e);
            }
            super.containerIsStarting(container);
          }
        }) {
      kafka
          .withEnv(
              "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP",
              "PLAINTEXT:SASL_PLAINTEXT,BROKER:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT")
          .withEnv("KAFKA_SASL_ENABLED_MECHANISMS", "SCRAM-SHA-256")
          .withEnv("KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL", "SCRAM-SHA-256")
          .withEnv("KAFKA_OPTS", "-Djava.security.auth.login.config=" + JAAS_FILE)
          .withCopyToContainer(Transferable.of("KafkaServer { " + login(SCRAM, "secret") + " };"), JAAS_FILE)
          .start();
      checkLogin(kafka.getBootstrapServers(), "SASL_PLAINTEXT", "SCRAM-SHA-256", SCRAM);
    }
  }

  private static String login(String module, String password) {
    return module + " required username=\"alice\" password=\"" + password + "\";";
  }

  private static void checkLogin(String servers, String protocol, String mechanism, String module) throws Exception {
    try (Admin right = connect(servers, protocol, mechanism, login(module, "secret"));
        Admin wrong = connect(servers, protocol, mechanism, login(module, "wrong"))) {
      right.createTopics(List.of(new NewTopic("orders", 1, (short) 1))).all().get();
      assertEquals(Set.of("orders"), right.listTopics().names().get());
      ExecutionException failure = assertThrows(ExecutionException.class, () -> wrong.listTopics().names().get());
      assertInstanceOf(SaslAuthenticationException.class, failure.getCause());
    }
  }

  private static Admin connect(String servers, String protocol, String mechanism, String login) {
    return Admin.create(
        Map.of(
            "bootstrap.servers", servers,
            "security.protocol", protocol,
            "sasl.mechanism", mechanism,
            "sasl.jaas.config", login,
            "ssl.truststore.type", "PEM",
            "ssl.truststore.location", KEYS + "/ca.pem"));
  }
}
