package example.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.github.kbroker.Kbroker;
import io.github.kbroker.KbrokerTest;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.test.context.SpringBootTest;

/** Replaces EmbeddedKafka. */
@SpringBootTest
@KbrokerTest(topics = {"parcels", "labels"})
class AnnotationTest {
  @ParameterizedTest
  @ValueSource(strings = {"a book", "a lamp"})
  void aParcelGetsItsLabel(String parcel, Kbroker kafka) {
    kafka.produce("parcels", parcel);
    kafka.caughtUp("shipping");
    assertEquals(List.of("label for " + parcel), kafka.records("labels", 1).stream().map(r -> r.text()).toList());
  }

  @Test
  void theContextKnowsTheBroker(Kbroker kafka, @Value("${spring.kafka.bootstrap-servers}") String bootstrap) {
    assertEquals(kafka.bootstrap(), bootstrap);
  }
}
