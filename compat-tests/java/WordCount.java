import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.state.KeyValueStore;

import java.nio.file.Path;
import java.util.Arrays;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;

/**
 * Kafka Streams' word count, exactly once: lines from one topic, counts of their words into another. Usage: WordCount HOST:PORT STATE-DIRECTORY GROUP-PROTOCOL.
 * It prints a line for each state that it comes to and for each store that is restored, and runs until it is killed.
 */
public final class WordCount {
    public static void main(String[] args) throws Exception {
        Properties c = new Properties();
        c.put(StreamsConfig.APPLICATION_ID_CONFIG, "word-count");
        c.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, args[0]);
        c.put(StreamsConfig.STATE_DIR_CONFIG, Path.of(args[1]).toString());
        c.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
        c.put(StreamsConfig.REPLICATION_FACTOR_CONFIG, 1);
        c.put(StreamsConfig.NUM_STREAM_THREADS_CONFIG, 2);
        c.put(StreamsConfig.COMMIT_INTERVAL_MS_CONFIG, 100);
        c.put(StreamsConfig.STATESTORE_CACHE_MAX_BYTES_CONFIG, 0); // each count goes out
        c.put(StreamsConfig.GROUP_PROTOCOL_CONFIG, args[2]);
        if (args[2].equals("classic")) { // else the broker says
            c.put(StreamsConfig.consumerPrefix("session.timeout.ms"), 6000);
            c.put(StreamsConfig.consumerPrefix("heartbeat.interval.ms"), 500);
        }
        c.put(StreamsConfig.consumerPrefix("auto.offset.reset"), "earliest");
        c.put(StreamsConfig.consumerPrefix("max.poll.records"), 50); // many transactions
        c.put(StreamsConfig.producerPrefix("transaction.timeout.ms"), 10000);

        StreamsBuilder b = new StreamsBuilder();
        b.stream("lines", Consumed.with(Serdes.String(), Serdes.String()))
            .flatMapValues(line -> Arrays.asList(line.split(" ")))
            .groupBy((key, word) -> word, Grouped.with(Serdes.String(), Serdes.String()))
            .count(Materialized.<String, Long, KeyValueStore<Bytes, byte[]>>as("counts").withKeySerde(Serdes.String()).withValueSerde(Serdes.Long()))
            .toStream()
            .to("counts", Produced.with(Serdes.String(), Serdes.Long()));

        KafkaStreams streams = new KafkaStreams(b.build(), c);
        streams.setStateListener((now, before) -> System.out.println("state " + now));
        streams.setGlobalStateRestoreListener(new org.apache.kafka.streams.processor.StateRestoreListener() {
            @Override
            public void onRestoreStart(org.apache.kafka.common.TopicPartition p, String store, long from, long to) { }

            @Override
            public void onBatchRestored(org.apache.kafka.common.TopicPartition p, String store, long end, long n) { }

            @Override
            public void onRestoreEnd(org.apache.kafka.common.TopicPartition p, String store, long n) {
                System.out.println("restored " + n);
            }
        });
        streams.setUncaughtExceptionHandler(e -> {
            e.printStackTrace();
            return org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse.REPLACE_THREAD;
        });
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
        new CountDownLatch(1).await();
    }
}
