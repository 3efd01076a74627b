package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.github.kbroker.KafkaRecord;
import io.github.kbroker.KbrokerExtension;
import io.micronaut.test.extensions.junit5.annotation.MicronautTest;
import io.micronaut.test.support.TestPropertyProvider;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.RepetitionInfo;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.api.TestInstance.Lifecycle;
import org.junit.jupiter.api.extension.RegisterExtension;

@MicronautTest
@TestInstance(Lifecycle.PER_CLASS)
class OrdersTest implements TestPropertyProvider {
  @RegisterExtension static KbrokerExtension kafka = new KbrokerExtension("orders:3");

  public Map<String, String> getProperties() {
    return Map.of("kafka.bootstrap.servers", kafka.bootstrap());
  }

  @RepeatedTest(3)
  void anOrderIsBilledOnce(RepetitionInfo test) {
    String order = "order " + test.getCurrentRepetition();
    kafka.produce("orders", order);
    List<KafkaRecord> bills = kafka.within(Duration.ofMinutes(1)).records("bills", 1);
    assertEquals(List.of("bill for " + order), bills.stream().map(KafkaRecord::text).toList());
  }
}
