import org.apache.kafka.clients.admin.AbortTransactionSpec;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ListOffsetsOptions;
import org.apache.kafka.clients.admin.ListTransactionsOptions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.admin.ProducerState;
import org.apache.kafka.clients.admin.TransactionDescription;
import org.apache.kafka.clients.admin.TransactionListing;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.IsolationLevel;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.internals.Exit;
import org.apache.kafka.tools.TransactionsCommand;

import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;

/**
 * Java's transactional producer, consumer and Admin against a broker, one story after the other. What happens is printed, line by line, and is the
 * same with every right broker: no ids, no times. Usage: Transactions HOST:PORT.
 *
 * A line that begins with "!" asks whoever runs it to do something to the broker and to answer with a line: "!restart" to kill and start it,
 * "!hang TOPIC" to leave a transaction open in its partition 0 that no coordinator knows of.
 */
@SuppressWarnings("removal") // groups without members commit by ConsumerGroupMetadata(String)
public final class Transactions {
    private static final Duration LIMIT = Duration.ofSeconds(30);
    private static String servers;
    private static Admin admin;
    private static final BufferedReader ANSWERS = new BufferedReader(new InputStreamReader(System.in));

    private static void say(String what, Object value) {
        System.out.println(what + ": " + value);
    }

    private static void ask(String what) throws Exception {
        System.out.println("!" + what);
        if (ANSWERS.readLine() == null) {
            throw new IllegalStateException("nobody answers");
        }
    }

    /** The result, or the name of the exception at the bottom. */
    private static Object outcome(Callable<?> call) {
        try {
            Object result = call.call();
            return result == null ? "ok" : result;
        } catch (Exception e) {
            Throwable t = e;
            while ((t instanceof ExecutionException || t.getClass() == org.apache.kafka.common.KafkaException.class) && t.getCause() != null) {
                t = t.getCause();
            }
            return t.getClass().getSimpleName();
        }
    }

    private interface Step {
        void run() throws Exception;
    }

    private static Object outcome(Step step) {
        return outcome(() -> {
            step.run();
            return null;
        });
    }

    private static KafkaProducer<String, String> producer(String id, Object... more) {
        Map<String, Object> c = new HashMap<>();
        c.put("bootstrap.servers", servers);
        c.put("transactional.id", id);
        c.put("linger.ms", 0);
        for (int i = 0; i < more.length; i += 2) {
            c.put((String) more[i], more[i + 1]);
        }
        return new KafkaProducer<>(c, new StringSerializer(), new StringSerializer());
    }

    private static KafkaConsumer<String, String> consumer(String group, String isolation, Object... more) {
        Map<String, Object> c = new HashMap<>();
        c.put("bootstrap.servers", servers);
        c.put("isolation.level", isolation);
        c.put("auto.offset.reset", "earliest");
        c.put("enable.auto.commit", false);
        c.put("fetch.max.wait.ms", 20);
        if (group != null) {
            c.put("group.id", group);
        }
        for (int i = 0; i < more.length; i += 2) {
            c.put((String) more[i], more[i + 1]);
        }
        return new KafkaConsumer<>(c, new StringDeserializer(), new StringDeserializer());
    }

    private static void topic(String name, int partitions) throws Exception {
        admin.createTopics(List.of(new NewTopic(name, partitions, (short) 1))).all().get();
    }

    private static void send(KafkaProducer<String, String> p, String topic, int partition, String... values) {
        for (String v : values) {
            p.send(new ProducerRecord<>(topic, partition, null, v));
        }
    }

    /** What a consumer reads from the start to the end that there is for its isolation. */
    private static List<String> read(String topic, int partitions, String isolation) {
        List<String> values = new ArrayList<>();
        try (KafkaConsumer<String, String> c = consumer(null, isolation)) {
            for (int p = 0; p < partitions; p++) {
                TopicPartition tp = new TopicPartition(topic, p);
                c.assign(List.of(tp));
                c.seekToBeginning(List.of(tp));
                long end = c.endOffsets(List.of(tp)).get(tp);
                while (c.position(tp) < end) {
                    for (ConsumerRecord<String, String> r : c.poll(Duration.ofMillis(50))) {
                        values.add(p + "/" + r.offset() + "=" + r.value());
                    }
                }
            }
        }
        return values;
    }

    private static long end(String topic, IsolationLevel level) throws Exception {
        TopicPartition tp = new TopicPartition(topic, 0);
        return admin.listOffsets(Map.of(tp, OffsetSpec.latest()), new ListOffsetsOptions(level)).partitionResult(tp).get().offset();
    }

    private static Map<String, String> states(String... ids) throws Exception {
        Map<String, String> all = new TreeMap<>();
        Set<String> wanted = Set.of(ids);
        for (TransactionListing l : admin.listTransactions(new ListTransactionsOptions()).all().get()) {
            if (wanted.contains(l.transactionalId())) {
                all.put(l.transactionalId(), l.state().toString());
            }
        }
        return all;
    }

    private static void until(String what, Callable<Boolean> condition) throws Exception {
        for (long deadline = System.nanoTime() + LIMIT.toNanos(); !condition.call(); Thread.sleep(20)) {
            if (System.nanoTime() > deadline) {
                throw new IllegalStateException("never: " + what);
            }
        }
    }

    private static void commitAndAbort() throws Exception {
        topic("plain", 2);
        try (KafkaProducer<String, String> p = producer("plain")) {
            p.initTransactions();
            p.beginTransaction();
            send(p, "plain", 0, "a", "b");
            send(p, "plain", 1, "c");
            p.flush();
            say("open, read_committed", read("plain", 2, "read_committed"));
            say("open, read_uncommitted", read("plain", 2, "read_uncommitted"));
            say("open, last stable offset and end", end("plain", IsolationLevel.READ_COMMITTED) + " " + end("plain", IsolationLevel.READ_UNCOMMITTED));
            p.commitTransaction();
            // The answer may come before the markers.
            until("end", () -> end("plain", IsolationLevel.READ_COMMITTED) == 3);
            say("committed", read("plain", 2, "read_committed"));
            p.beginTransaction();
            send(p, "plain", 0, "x");
            send(p, "plain", 1, "y");
            p.flush();
            p.abortTransaction();
            say("aborted, read_committed", read("plain", 2, "read_committed"));
            say("aborted, read_uncommitted", read("plain", 2, "read_uncommitted"));
            for (int i = 0; i < 50; i++) {
                p.beginTransaction();
                send(p, "plain", 0, "n" + i);
                // Without a flush, the Java client occasionally sends the commit while the record is still in its buffer.
                p.flush();
                if (i % 2 == 0) {
                    p.commitTransaction();
                } else {
                    p.abortTransaction();
                }
            }
            say("25 of 50 more", read("plain", 2, "read_committed").size());
            p.beginTransaction();
            p.commitTransaction();
            say("an empty one", read("plain", 2, "read_committed").size());
            say("states", states("plain"));
        }
    }

    private static void offsets() throws Exception {
        topic("from", 1);
        topic("to", 1);
        TopicPartition from = new TopicPartition("from", 0);
        try (KafkaProducer<String, String> p = producer("copy"); KafkaConsumer<String, String> c = consumer("group", "read_committed")) {
            p.initTransactions();
            p.beginTransaction();
            send(p, "from", 0, "a", "b", "c", "d");
            p.commitTransaction();
            c.subscribe(List.of("from"));
            List<String> got = new ArrayList<>();
            while (got.size() < 4) {
                c.poll(Duration.ofMillis(200)).forEach(r -> got.add(r.value()));
            }
            say("consumed", got);
            p.beginTransaction();
            send(p, "to", 0, got.get(0), got.get(1));
            p.sendOffsetsToTransaction(Map.of(from, new OffsetAndMetadata(2, Optional.empty(), "two")), c.groupMetadata());
            p.commitTransaction();
            say("committed", c.committed(Set.of(from)).get(from));
            p.beginTransaction();
            send(p, "to", 0, got.get(2));
            p.sendOffsetsToTransaction(Map.of(from, new OffsetAndMetadata(3)), c.groupMetadata());
            p.abortTransaction();
            say("committed after an abort", c.committed(Set.of(from)).get(from));
            say("output", read("to", 1, "read_committed"));
            // Who isn't the group's member of this generation may not commit for it.
            ConsumerGroupMetadata now = c.groupMetadata();
            ConsumerGroupMetadata old = new ConsumerGroupMetadata("group", now.generationId() - 1, now.memberId(), Optional.empty());
            ConsumerGroupMetadata stranger = new ConsumerGroupMetadata("group", now.generationId(), "stranger", Optional.empty());
            for (ConsumerGroupMetadata m : List.of(old, stranger)) {
                p.beginTransaction();
                send(p, "to", 0, "never");
                say("offsets of " + (m == old ? "the generation before" : "a stranger"), outcome(() -> p.sendOffsetsToTransaction(Map.of(from, new OffsetAndMetadata(4)), m)));
                say("then abort", outcome(p::abortTransaction));
            }
            p.beginTransaction();
            say("offsets of nobody", outcome(() -> p.sendOffsetsToTransaction(Map.of(from, new OffsetAndMetadata(4)), new ConsumerGroupMetadata("group"))));
            say("then commit", outcome(p::commitTransaction));
            say("committed", c.committed(Set.of(from)).get(from).offset());
        }
        // Offsets of an open transaction are unstable: who asks waits.
        try (KafkaProducer<String, String> p = producer("pending"); KafkaConsumer<String, String> c = consumer("waits", "read_committed", "default.api.timeout.ms", 1500)) {
            p.initTransactions();
            p.beginTransaction();
            p.sendOffsetsToTransaction(Map.of(from, new OffsetAndMetadata(1)), new ConsumerGroupMetadata("waits"));
            say("committed while it is open", outcome(() -> c.committed(Set.of(from))));
            p.commitTransaction();
            say("committed after its end", c.committed(Set.of(from)).get(from).offset());
        }
    }

    private static void fencing() throws Exception {
        topic("fenced", 1);
        try (KafkaProducer<String, String> one = producer("fenced"); KafkaProducer<String, String> two = producer("fenced"); KafkaProducer<String, String> idle = producer("idle");
                KafkaProducer<String, String> next = producer("idle")) {
            one.initTransactions();
            one.beginTransaction();
            send(one, "fenced", 0, "of one");
            one.flush();
            two.initTransactions();
            two.beginTransaction();
            send(two, "fenced", 0, "of two");
            two.flush();
            say("the first sends", outcome(() -> one.send(new ProducerRecord<>("fenced", 0, null, "late")).get()));
            say("the first commits", outcome(one::commitTransaction));
            say("the first aborts", outcome(one::abortTransaction));
            say("the second commits", outcome(two::commitTransaction));
            say("there is", read("fenced", 1, "read_committed"));
            idle.initTransactions();
            idle.beginTransaction();
            send(idle, "fenced", 0, "idle");
            idle.flush();
            next.initTransactions();
            say("who slept commits", outcome(idle::commitTransaction));
            say("there is", read("fenced", 1, "read_committed"));
        }
        try (KafkaProducer<String, String> p = producer("by admin")) {
            p.initTransactions();
            p.beginTransaction();
            send(p, "fenced", 0, "by admin");
            p.flush();
            say("fenceProducers", outcome(() -> admin.fenceProducers(List.of("by admin")).all().get()));
            say("who was fenced commits", outcome(p::commitTransaction));
        }
    }

    private static void timeout() throws Exception {
        topic("slow", 1);
        try (KafkaProducer<String, String> p = producer("slow", "transaction.timeout.ms", 1000)) {
            p.initTransactions();
            p.beginTransaction();
            send(p, "slow", 0, "too slow");
            p.flush();
            until("abort", () -> states("slow").get("slow").equals("CompleteAbort"));
            say("state", states("slow"));
            say("last stable offset", end("slow", IsolationLevel.READ_COMMITTED));
            say("commit after the timeout", outcome(p::commitTransaction));
        }
        try (KafkaProducer<String, String> p = producer("slow")) {
            p.initTransactions();
            p.beginTransaction();
            send(p, "slow", 0, "in time");
            p.commitTransaction();
            say("there is", read("slow", 1, "read_committed"));
        }
        try (KafkaProducer<String, String> p = producer("too long", "transaction.timeout.ms", 900_001)) {
            say("a timeout that is too long", outcome(p::initTransactions));
        }
    }

    private static void restart() throws Exception {
        topic("restart", 1);
        try (KafkaProducer<String, String> p = producer("restart"); KafkaProducer<String, String> other = producer("restart, other", "transaction.timeout.ms", 300_000)) {
            p.initTransactions();
            other.initTransactions();
            other.beginTransaction();
            send(other, "restart", 0, "other");
            other.flush();
            p.beginTransaction();
            send(p, "restart", 0, "aborted");
            p.flush();
            ask("restart");
            say("abort", outcome(p::abortTransaction));
            p.beginTransaction();
            send(p, "restart", 0, "before");
            p.flush();
            ask("restart");
            send(p, "restart", 0, "after");
            say("commit", outcome(p::commitTransaction));
            say("the other is open", read("restart", 1, "read_committed"));
            say("commit", outcome(other::commitTransaction));
            say("there is", read("restart", 1, "read_committed"));
        }
    }

    private static void administration() throws Exception {
        topic("seen", 1);
        TopicPartition seen = new TopicPartition("seen", 0);
        try (KafkaProducer<String, String> p = producer("seen", "transaction.timeout.ms", 45_000)) {
            p.initTransactions();
            say("before its first", states("seen"));
            p.beginTransaction();
            send(p, "seen", 0, "a", "b");
            p.flush();
            TransactionDescription d = admin.describeTransactions(List.of("seen")).description("seen").get();
            say("described", d.state() + " " + d.topicPartitions() + " " + d.transactionTimeoutMs() + " " + d.transactionStartTimeMs().isPresent());
            for (ProducerState s : admin.describeProducers(List.of(seen)).partitionResult(seen).get().activeProducers()) {
                say("producer", (s.producerId() == d.producerId()) + " " + (s.producerEpoch() == d.producerEpoch()) + " sequence " + s.lastSequence() + " from " + s.currentTransactionStartOffset());
            }
            say("ongoing", admin.listTransactions(new ListTransactionsOptions().filterStates(Set.of(org.apache.kafka.clients.admin.TransactionState.ONGOING))).all().get().stream()
                .map(TransactionListing::transactionalId).sorted().toList());
            say("of its producer id", admin.listTransactions(new ListTransactionsOptions().filterProducerIds(Set.of(d.producerId()))).all().get().size());
            say("open for a minute", admin.listTransactions(new ListTransactionsOptions().filterOnDuration(60_000)).all().get().size());
            say("forceTerminateTransaction", outcome(() -> admin.forceTerminateTransaction("seen").result().get()));
            say("state", states("seen"));
            say("last stable offset", end("seen", IsolationLevel.READ_COMMITTED));
            say("commit", outcome(p::commitTransaction));
        }
        say("forceTerminateTransaction of nobody", outcome(() -> admin.forceTerminateTransaction("nobody").result().get()));
        say("describe nobody", outcome(() -> admin.describeTransactions(List.of("nobody")).description("nobody").get())
            .toString().replaceAll("producerId=\\d+", "producerId=N")); // ours go up with the time
        topic("hanging", 1);
        TopicPartition hanging = new TopicPartition("hanging", 0);
        ask("hang hanging");
        say("hanging", end("hanging", IsolationLevel.READ_COMMITTED) + " of " + end("hanging", IsolationLevel.READ_UNCOMMITTED));
        ProducerState s = admin.describeProducers(List.of(hanging)).partitionResult(hanging).get().activeProducers().get(0);
        say("abort by an epoch before", outcome(() -> admin.abortTransaction(new AbortTransactionSpec(hanging, s.producerId(), (short) (s.producerEpoch() - 1), s.coordinatorEpoch().orElse(0))).all().get()));
        say("abort", outcome(() -> admin.abortTransaction(new AbortTransactionSpec(hanging, s.producerId(), (short) s.producerEpoch(), s.coordinatorEpoch().orElse(0))).all().get()));
        say("hanging no more", end("hanging", IsolationLevel.READ_COMMITTED) + " of " + end("hanging", IsolationLevel.READ_UNCOMMITTED));
    }

    /** Runs kafka-transactions and says what it prints; ids and times are letters. */
    private static void tool(String... args) throws Exception {
        List<String> all = new ArrayList<>(List.of("--bootstrap-server", servers));
        all.addAll(List.of(args));
        PrintStream real = System.out;
        ByteArrayOutputStream printed = new ByteArrayOutputStream();
        System.setOut(new PrintStream(printed, true, StandardCharsets.UTF_8));
        Exit.setExitProcedure((status, message) -> {
            throw new IllegalStateException("exit status " + status);
        });
        String end = "ok";
        try {
            TransactionsCommand.main(all.toArray(new String[0]));
        } catch (IllegalStateException e) {
            end = e.getMessage();
        } finally {
            System.setOut(real);
        }
        say("kafka-transactions " + String.join(" ", args), end);
        for (String line : printed.toString(StandardCharsets.UTF_8).split("\n")) {
            line = line.strip().replaceAll("\\b1[6-9]\\d{11}\\b", "MILLIS").replaceAll("\\s+", " ");
            if (line.startsWith("TransactionalId") || line.startsWith("ProducerId") || line.startsWith("CoordinatorId") || line.startsWith("Topic")) {
                System.out.println("  " + line);
            } else if (line.contains("tool")) {
                System.out.println("  " + line.replaceAll("\\b\\d+\\b", "N"));
            } else if (args[0].equals("describe-producers") && !line.isEmpty()) {
                System.out.println("  " + line.replaceAll("^\\d+ \\d+", "N N"));
            }
        }
    }

    private static void tools() throws Exception {
        topic("tool", 1);
        topic("tool-hangs", 1);
        try (KafkaProducer<String, String> p = producer("tool"); KafkaProducer<String, String> forced = producer("tool, forced")) {
            p.initTransactions();
            p.beginTransaction();
            send(p, "tool", 0, "a");
            p.flush();
            tool("list");
            tool("list", "--duration-filter", "3600000");
            tool("list", "--transactional-id-pattern", "tool.*d");
            tool("describe", "--transactional-id", "tool");
            tool("describe-producers", "--topic", "tool", "--partition", "0");
            tool("find-hanging", "--topic", "tool");
            p.commitTransaction();
            tool("describe", "--transactional-id", "tool");
            forced.initTransactions();
            forced.beginTransaction();
            send(forced, "tool", 0, "forced");
            forced.flush();
            tool("forceTerminateTransaction", "--transactionalId", "tool, forced");
            say("commit of it", outcome(forced::commitTransaction));
        }
        ask("hang tool-hangs");
        tool("find-hanging", "--broker-id", "1");
        tool("find-hanging", "--topic", "tool-hangs", "--partition", "0", "--max-transaction-timeout", "15");
        tool("abort", "--topic", "tool-hangs", "--partition", "0", "--start-offset", "0");
        tool("find-hanging", "--broker-id", "1");
        say("read", end("tool-hangs", IsolationLevel.READ_COMMITTED) + " of " + end("tool-hangs", IsolationLevel.READ_UNCOMMITTED));
    }

    private static void story(String name, Step step) throws Exception {
        System.out.println("# " + name);
        step.run();
    }

    public static void main(String[] args) throws Exception {
        servers = args[0];
        admin = Admin.create(Collections.singletonMap("bootstrap.servers", servers));
        story("commit and abort", Transactions::commitAndAbort);
        story("offsets", Transactions::offsets);
        story("fencing", Transactions::fencing);
        story("timeout", Transactions::timeout);
        story("administration", Transactions::administration);
        story("kafka-transactions", Transactions::tools);
        story("restart", Transactions::restart);
        Runtime.getRuntime().halt(0);
    }
}
