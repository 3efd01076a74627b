package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.github.kbroker.KafkaRecord;
import io.github.kbroker.Kbroker;
import io.github.kbroker.KbrokerTest;
import io.quarkus.test.common.QuarkusTestResource;
import io.quarkus.test.junit.QuarkusTest;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.RepetitionInfo;

@QuarkusTest
@QuarkusTestResource(KafkaResource.class)
@KbrokerTest(topics = "orders:3")
class OrdersTest {
  @RepeatedTest(3)
  void anOrderIsBilledOnce(Kbroker kafka, RepetitionInfo test) {
    String order = "order " + test.getCurrentRepetition();
    kafka.produce("orders", order);
    List<KafkaRecord> bills = kafka.within(Duration.ofMinutes(1)).records("bills", 1);
    assertEquals(List.of("bill for " + order), bills.stream().map(KafkaRecord::text).toList());
  }
}
