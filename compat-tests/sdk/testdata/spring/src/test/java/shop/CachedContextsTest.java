package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.github.kbroker.Kbroker;
import io.github.kbroker.KbrokerTest;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.QueryableStoreTypes;
import org.apache.kafka.streams.state.Stores;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.ClassOrderer;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Order;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.TestClassOrder;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.cloud.stream.binder.kafka.streams.InteractiveQueryService;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.EnableKafkaStreams;
import org.springframework.kafka.annotation.KafkaListener;

/** Each kind of consumer reads "in" in a context of its own. Each context is used again after the others. */
@TestClassOrder(ClassOrderer.OrderAnnotation.class)
class CachedContextsTest {
  /** The kinds of consumer that have got a record. */
  static final List<String> readers = new CopyOnWriteArrayList<>();

  @KbrokerTest(topics = {"in", "out"}, flags = "--set=group.initial.rebalance.delay.ms=300")
  abstract static class OnlyReader {
    abstract String kind();

    @RepeatedTest(2)
    void getsTheRecord(Kbroker kafka) {
      List<?> groups = (List<?>) kafka.call("GET", "/groups", null);
      assertEquals(1, groups.size(), groups::toString);
      readers.clear();
      kafka.produce("in", "order");
      kafka.within(Duration.ofSeconds(30)).caughtUp((String) ((Map<?, ?>) groups.get(0)).get("id"));
      assertEquals(List.of(kind()), readers);
    }
  }

  @EnableAutoConfiguration
  static class Listener {
    @KafkaListener(id = "listener", topics = "in")
    void read(String value) {
      readers.add("listener");
    }
  }

  @SpringBootTest(classes = Listener.class, properties = "spring.cloud.stream.function.autodetect=false")
  abstract static class WithListener extends OnlyReader {
    @Override
    String kind() {
      return "listener";
    }
  }

  @EnableAutoConfiguration
  @EnableKafkaStreams
  static class Streams {
    @Bean
    KStream<byte[], byte[]> stream(StreamsBuilder builder) {
      return builder.stream("in", Consumed.with(Serdes.ByteArray(), Serdes.ByteArray()))
          .peek((key, value) -> readers.add("streams"));
    }
  }

  @SpringBootTest(classes = Streams.class, properties = {"spring.kafka.streams.application-id=streams",
      "spring.kafka.streams.state-dir=target/streams", "spring.kafka.streams.properties.commit.interval.ms=100",
      "spring.kafka.streams.properties.auto.offset.reset=latest", "spring.cloud.stream.function.autodetect=false"})
  abstract static class WithStreams extends OnlyReader {
    @Override
    String kind() {
      return "streams";
    }
  }

  @EnableAutoConfiguration
  static class Input {
    @Bean
    Consumer<String> read() {
      return value -> readers.add("input");
    }
  }

  /** Without a group, the binding is anonymous, and starts at the end of the topic. */
  @SpringBootTest(classes = Input.class, properties = {"spring.cloud.function.definition=read",
      "spring.cloud.stream.bindings.read-in-0.destination=in"})
  abstract static class WithInput extends OnlyReader {
    @Override
    String kind() {
      return "input";
    }
  }

  @EnableAutoConfiguration
  static class StreamsInput {
    @Bean
    Consumer<KStream<String, String>> count() {
      return stream -> stream.peek((key, value) -> readers.add("streams input")).groupByKey()
          .count(Materialized.as(Stores.inMemoryKeyValueStore("store")));
    }
  }

  @SpringBootTest(classes = StreamsInput.class, properties = {"spring.cloud.stream.bindings.count-in-0.destination=in",
      "spring.cloud.function.definition=count", "spring.cloud.stream.kafka.streams.binder.application-id=counting",
      "spring.kafka.streams.state-dir=target/streams", "spring.kafka.streams.properties.commit.interval.ms=100"})
  abstract static class WithStreamsInput extends OnlyReader {
    @Autowired
    InteractiveQueryService queries;

    @Override
    String kind() {
      return "streams input";
    }

    /** The records have no keys, so nothing is counted. */
    @AfterEach
    void itsStoreCanBeQueried() {
      assertEquals(0, queries.getQueryableStore("store", QueryableStoreTypes.keyValueStore()).approximateNumEntries());
    }
  }

  @Nested
  @Order(1)
  class ListenerStarts extends WithListener {}

  @Nested
  @Order(2)
  class StreamsStart extends WithStreams {}

  @Nested
  @Order(3)
  class InputStarts extends WithInput {}

  @Nested
  @Order(4)
  class StreamsInputStarts extends WithStreamsInput {}

  @Nested
  @Order(5)
  class ListenerRestarts extends WithListener {}

  @Nested
  @Order(6)
  class StreamsRestart extends WithStreams {}

  @Nested
  @Order(7)
  class InputRestarts extends WithInput {}

  @Nested
  @Order(8)
  class StreamsInputRestarts extends WithStreamsInput {}
}
