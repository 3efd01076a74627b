import io.quarkus.test.junit.QuarkusTest;
import io.quarkus.test.junit.QuarkusTestProfile;
import io.quarkus.test.junit.TestProfile;
import java.util.Map;

/** The same with the dev service's provider for native images of Kafka. */
@QuarkusTest
@TestProfile(KafkaNativeTest.Provider.class)
class KafkaNativeTest extends DefaultProviderTest {
    public static class Provider implements QuarkusTestProfile {
        @Override
        public Map<String, String> getConfigOverrides() {
            return Map.of("quarkus.kafka.devservices.provider", "kafka-native");
        }
    }
}
