import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.Scanner;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;

/**
 * Deploys a static member of a classic group once for each line of its input. Usage: StaticMember HOST:PORT STATE-DIRECTORY.
 * A line is "GROUP consumer|streams list|pattern TOPIC,... VALUE". The member runs until it has read the value, and then prints "read".
 */
public final class StaticMember {
    public static void main(String[] args) throws Exception {
        Scanner input = new Scanner(System.in);
        while (input.hasNext()) {
            String group = input.next();
            boolean isStreams = input.next().equals("streams");
            boolean isPattern = input.next().equals("pattern");
            List<String> topics = List.of(input.next().split(","));
            String value = input.next();

            Pattern pattern = isPattern ? Pattern.compile(String.join("|", topics)) : null;
            Properties c = new Properties();
            c.put("bootstrap.servers", args[0]);
            c.put("group.instance.id", "instance");
            c.put("session.timeout.ms", 600000);
            c.put("auto.offset.reset", "earliest");
            if (isStreams) {
                c.put("application.id", group);
                c.put("default.key.serde", Serdes.StringSerde.class);
                c.put("default.value.serde", Serdes.StringSerde.class);
                c.put("state.dir", Path.of(args[1], group).toString());
                stream(c, topics, pattern, value);
            } else {
                c.put("group.id", group);
                consume(c, topics, pattern, value);
            }
            System.out.println("read");
        }
    }

    private static void consume(Properties c, List<String> topics, Pattern pattern, String value) {
        try (var consumer = new KafkaConsumer<>(c, new StringDeserializer(), new StringDeserializer())) {
            if (pattern == null) {
                consumer.subscribe(topics);
            } else {
                consumer.subscribe(pattern);
            }
            Set<String> read = ConcurrentHashMap.newKeySet();
            while (!read.contains(value)) {
                consumer.poll(Duration.ofMillis(100)).forEach(r -> read.add(r.value()));
            }
        }
    }

    /** The topology has a repartition topic, which doesn't exist when the application first joins its group. */
    private static void stream(Properties c, List<String> topics, Pattern pattern, String value) throws InterruptedException {
        Set<String> read = ConcurrentHashMap.newKeySet();
        StreamsBuilder builder = new StreamsBuilder();
        var strings = Consumed.with(Serdes.String(), Serdes.String());
        var source = pattern == null ? builder.stream(topics, strings) : builder.stream(pattern, strings);
        source.repartition().foreach((k, v) -> read.add(v));
        try (KafkaStreams streams = new KafkaStreams(builder.build(), c)) {
            streams.start();
            while (!read.contains(value)) {
                Thread.sleep(20);
            }
        }
    }
}
