package shop;

import io.github.kbroker.Kbroker;
import io.quarkus.test.common.QuarkusTestResourceLifecycleManager;
import java.util.Map;

public class KafkaResource implements QuarkusTestResourceLifecycleManager {
  public Map<String, String> start() {
    return Map.of("kafka.bootstrap.servers", Kbroker.shared("orders:3").bootstrap());
  }

  public void stop() {}
}
