package shop;

import io.micronaut.configuration.kafka.annotation.KafkaListener;
import io.micronaut.configuration.kafka.annotation.OffsetReset;
import io.micronaut.configuration.kafka.annotation.Topic;
import io.micronaut.messaging.annotation.SendTo;

@KafkaListener(groupId = "billing", offsetReset = OffsetReset.EARLIEST)
public class Billing {
  @Topic("orders")
  @SendTo("bills")
  public String bill(String order) {
    return "bill for " + order;
  }
}
