package io.github.kbroker;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.TestInfo;

@KbrokerTest(topics = "orders")
class KafkaScenariosTest {
  private static final Set<String> RAN = ConcurrentHashMap.newKeySet();

  @KafkaScenarios
  void usual(Kbroker kafka, TestInfo info) {
    run(kafka, info);
  }

  @KafkaScenarios(value = {Scenario.REJECTED_BATCH, Scenario.OFFSET_GAPS}, topic = "other")
  void chosen(Kbroker kafka, TestInfo info) {
    run(kafka, info);
  }

  private static void run(Kbroker kafka, TestInfo info) {
    kafka.produce("orders", "a", "b");
    ScenarioState state = kafka.scenarios().get(0);
    RAN.add(info.getDisplayName().replaceAll("\\(.*\\)", "") + " " + state.name() + " " + state.evidence().size());
    assertEquals(List.of(), kafka.warnings());
  }

  @AfterAll
  static void eachRunHadItsScenario() {
    assertEquals(Set.of("usual [redelivery] redelivery 0", "usual [rebalance] rebalance 0",
        "usual [offset-gaps] offset-gaps 2", "usual [late-partition] late-partition 0",
        "chosen [rejected-batch] rejected-batch 0", "chosen [offset-gaps] offset-gaps 0"), RAN);
  }
}
