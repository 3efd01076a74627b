package example.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.github.kbroker.Kbroker;
import io.github.kbroker.KbrokerTest;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import org.apache.kafka.clients.admin.NewTopic;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.RepetitionInfo;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.config.TopicBuilder;

/** A listener with the default settings, topics that the application declares, and TLS. No group is named. */
@SpringBootTest(classes = DefaultsTest.Payments.class)
@KbrokerTest(topics = "payments", security = "SASL_SSL")
class DefaultsTest {
  static final List<String> booked = new CopyOnWriteArrayList<>();

  @EnableAutoConfiguration
  static class Payments {
    @Bean
    NewTopic payments() {
      return TopicBuilder.name("payments").partitions(3).build();
    }

    @Bean
    NewTopic balances() {
      return TopicBuilder.name("balances").partitions(2).compact().build();
    }

    @KafkaListener(topics = "payments", groupId = "booking")
    void book(String payment) {
      booked.add(payment);
    }
  }

  @RepeatedTest(4)
  void eachPaymentIsBookedOnce(Kbroker kafka, RepetitionInfo test) {
    booked.clear();
    kafka.produce("payments", "payment " + test.getCurrentRepetition());
    kafka.within(Duration.ofMinutes(1)).caughtUp("booking");
    assertEquals(List.of("payment " + test.getCurrentRepetition()), booked);
    assertEquals(3, ((List<?>) topic(kafka, "payments").get("partitions")).size());
    assertEquals(2, ((List<?>) topic(kafka, "balances").get("partitions")).size());
    assertEquals(Map.of("cleanup.policy", "compact"), topic(kafka, "balances").get("config"));
  }

  private static Map<?, ?> topic(Kbroker kafka, String name) {
    return (Map<?, ?>) kafka.call("GET", "/topics/" + name, null);
  }
}
