import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.Config;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.DescribeClusterOptions;
import org.apache.kafka.clients.admin.DescribeConfigsOptions;
import org.apache.kafka.clients.admin.ListConsumerGroupOffsetsSpec;
import org.apache.kafka.clients.admin.ListTopicsOptions;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.TopicPartitionReplica;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.quota.ClientQuotaAlteration;
import org.apache.kafka.common.quota.ClientQuotaEntity;
import org.apache.kafka.common.quota.ClientQuotaFilter;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.function.Function;

/**
 * Makes the calls behind the pages of kafka-ui, and prints a line for each thing that a page shows. The output is the
 * same for any new single-node cluster. Arguments: the broker's address, and a prefix for the names of topics and groups.
 */
public class UiCalls {
    static final long FIRST_TIMESTAMP = System.currentTimeMillis();
    static final ConfigResource BROKER = new ConfigResource(ConfigResource.Type.BROKER, "1");
    /** The broker configs that the UI acts on. */
    static final Set<String> DECISIVE = Set.of("inter.broker.protocol.version", "delete.topic.enable");

    static Admin admin;
    static String address, topic, group;
    static ConfigResource topicResource;
    static TopicPartition first, second;

    public static void main(String[] args) throws Exception {
        address = args[0];
        topic = args[1] + "-orders";
        group = args[1] + "-billing";
        topicResource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
        first = new TopicPartition(topic, 0);
        second = new TopicPartition(topic, 1);
        try (Admin client = Admin.create(Map.of("bootstrap.servers", address))) {
            admin = client;
            dashboard();
            topics();
            messages();
            groups();
            configs();
            changes();
        }
    }

    static void dashboard() throws Exception {
        var cluster = admin.describeCluster(new DescribeClusterOptions().includeAuthorizedOperations(true));
        show("controller", () -> cluster.controller().get().id());
        show("brokers", () -> sorted(cluster.nodes().get(), n -> n.id() + " rack " + n.rack()));
        show("cluster operations", () -> sorted(cluster.authorizedOperations().get(), Object::toString));
        show("metadata.version", () -> admin.describeFeatures().featureMetadata().get().finalizedFeatures()
            .get("metadata.version").maxVersionLevel());
        show("ACLs", () -> admin.describeAcls(AclBindingFilter.ANY).values().get());
        show("quorum", () -> {
            var q = admin.describeMetadataQuorum().quorumInfo().get();
            return q.leaderId() + " " + sorted(q.voters(), v -> v.replicaId() + " " + v.lastFetchTimestamp().isPresent()
                + " " + v.lastCaughtUpTimestamp().isPresent()) + " " + q.observers();
        });
    }

    static void topics() throws Exception {
        var wanted = new NewTopic(topic, Optional.of(2), Optional.<Short>empty())
            .configs(Map.of("cleanup.policy", "delete", "retention.ms", "604800000", "retention.bytes", "-1"));
        show("create", () -> admin.createTopics(List.of(wanted)).all().get());
        show("create again", () -> admin.createTopics(List.of(wanted)).all().get());
        await(() -> admin.listOffsets(Map.of(first, OffsetSpec.latest(), second, OffsetSpec.latest())).all().get() != null);
        show("listed", () -> admin.listTopics(new ListTopicsOptions().listInternal(true)).names().get().contains(topic));
        show("partitions", () -> partitions(topic));
        show("unknown topic", () -> partitions(topic + "-unknown"));
    }

    static void messages() throws Exception {
        try (var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", address),
            new StringSerializer(), new StringSerializer())) {
            for (int i = 0; i < 6; i++) {
                var record = new ProducerRecord<>(topic, 0, FIRST_TIMESTAMP + i, "key" + i, i == 5 ? null : "value" + i);
                record.headers().add("n", new byte[] {(byte) i});
                producer.send(record).get();
            }
        }
        show("earliest", () -> offsets(OffsetSpec.earliest()));
        show("latest", () -> offsets(OffsetSpec.latest()));
        show("at a time", () -> offsets(OffsetSpec.forTimestamp(FIRST_TIMESTAMP + 2)));
        show("producers", () -> sorted(admin.describeProducers(List.of(first, second)).all().get().entrySet(),
            e -> e.getKey() + " " + sorted(e.getValue().activeProducers(), p -> p.producerEpoch() + " " + p.lastSequence()
                + " " + (p.lastTimestamp() - FIRST_TIMESTAMP) + " " + p.coordinatorEpoch() + " "
                + p.currentTransactionStartOffset())));
        show("disk usage", () -> sorted(admin.describeLogDirs(List.of(1)).allDescriptions().get().get(1).values(),
            d -> d.error() + " " + d.totalBytes().isPresent() + " " + d.replicaInfos().get(first) + " "
                + d.replicaInfos().get(second)));

        try (var consumer = consumer(Map.of())) {
            show("partitions for", () -> consumer.partitionsFor(topic).size());
            show("range", () -> consumer.beginningOffsets(List.of(first)) + " " + consumer.endOffsets(List.of(first)));
            show("offset for a time", () -> consumer.offsetsForTimes(Map.of(first, FIRST_TIMESTAMP + 3)).get(first).offset());
            show("offset for a later time", () -> consumer.offsetsForTimes(Map.of(first, FIRST_TIMESTAMP + 99)).get(first));
            consumer.assign(List.of(first));
            consumer.seek(first, 3);
            while (consumer.position(first) < 6) {
                for (var r : consumer.poll(Duration.ofMillis(200))) {
                    show("message", () -> r.offset() + " " + r.key() + " " + r.value() + " " + r.timestampType() + " "
                        + (r.timestamp() - FIRST_TIMESTAMP) + " " + r.serializedKeySize() + " " + r.headers());
                }
            }
        }
    }

    static void groups() throws Exception {
        try (var member = consumer(Map.of("group.id", group, "client.id", "member"))) {
            member.subscribe(List.of(topic));
            while (member.assignment().isEmpty()) {
                member.poll(Duration.ofMillis(100));
            }
            member.commitSync(Map.of(first, new OffsetAndMetadata(2)));
            showGroup("active");
            show("delete an active group", () -> admin.deleteConsumerGroups(List.of(group)).all().get());
            show("delete its offsets", () -> admin.deleteConsumerGroupOffsets(group, Set.of(first)).all().get());
        }
        show("reset", () -> admin.alterConsumerGroupOffsets(group, Map.of(first, new OffsetAndMetadata(4))).all().get());
        showGroup("empty");
        show("internal", () -> admin.describeTopics(List.of("__consumer_offsets")).allTopicNames().get()
            .get("__consumer_offsets").isInternal());
        show("delete offsets", () -> admin.deleteConsumerGroupOffsets(group, Set.of(first)).all().get());
        show("delete group", () -> admin.deleteConsumerGroups(List.of(group)).all().get());
        showGroup("deleted");
    }

    static void showGroup(String when) throws Exception {
        show(when + " group, listed", () -> sorted(admin.listConsumerGroups().all().get().stream()
            .filter(g -> g.groupId().equals(group)).toList(), g -> g.state() + " " + g.isSimpleConsumerGroup()));
        show(when + " group", () -> {
            var g = admin.describeConsumerGroups(List.of(group)).all().get().get(group);
            return g.state() + " " + g.partitionAssignor() + " " + g.coordinator().id() + " " + sorted(g.members(),
                m -> m.clientId() + " " + m.host() + " " + sorted(m.assignment().topicPartitions(), Object::toString));
        });
        for (var spec : List.of(new ListConsumerGroupOffsetsSpec(),
            new ListConsumerGroupOffsetsSpec().topicPartitions(List.of(first, second)))) {
            show(when + " group's offsets", () -> sorted(admin.listConsumerGroupOffsets(Map.of(group, spec)).all().get()
                .get(group).entrySet(), Object::toString));
        }
    }

    @SuppressWarnings("deprecation") // the UI uses alterConfigs if it can't determine the broker's version
    static void configs() throws Exception {
        var detailed = new DescribeConfigsOptions().includeSynonyms(true).includeDocumentation(true);
        for (var e : byName(admin.describeConfigs(List.of(topicResource), detailed).all().get().get(topicResource))) {
            show("topic config " + e.name(), () -> e.value() + " " + e.source() + " " + e.isReadOnly() + " "
                + e.isSensitive() + " " + e.synonyms() + " documented " + (e.documentation() != null));
        }
        for (var e : byName(admin.describeConfigs(List.of(BROKER)).all().get().get(BROKER))) {
            show("broker config " + e.name(),
                () -> e.isReadOnly() + " " + e.isSensitive() + (DECISIVE.contains(e.name()) ? " " + e.value() : ""));
        }

        var replacement = new Config(List.of(new ConfigEntry("retention.ms", "86400000"), new ConfigEntry("segment.ms", "60000")));
        show("replace configs", () -> admin.alterConfigs(Map.of(topicResource, replacement)).all().get());
        await(() -> overrides(topicResource).contains("segment.ms=60000"));
        show("replaced", () -> overrides(topicResource));
        show("edit configs", () -> admin.incrementalAlterConfigs(Map.of(topicResource, List.of(
            new AlterConfigOp(new ConfigEntry("segment.ms", "60000"), AlterConfigOp.OpType.DELETE),
            set("max.message.bytes", "2000")))).all().get());
        await(() -> overrides(topicResource).contains("max.message.bytes=2000"));
        show("edited", () -> overrides(topicResource));
        show("invalid config", () -> alter(topicResource, "retention.ms", "soon"));
        show("edit broker", () -> alter(BROKER, "log.cleaner.threads", "2"));
        await(() -> overrides(BROKER).contains("log.cleaner.threads=2"));
        show("edit read-only", () -> alter(BROKER, "auto.create.topics.enable", "false"));

        var entity = new ClientQuotaEntity(Map.of(ClientQuotaEntity.CLIENT_ID, "limited"));
        show("set quota", () -> admin.alterClientQuotas(List.of(new ClientQuotaAlteration(entity,
            List.of(new ClientQuotaAlteration.Op("producer_byte_rate", 1024.0))))).all().get());
        await(() -> !admin.describeClientQuotas(ClientQuotaFilter.all()).entities().get().isEmpty());
        show("quotas", () -> admin.describeClientQuotas(ClientQuotaFilter.all()).entities().get());
    }

    static void changes() throws Exception {
        show("clear messages", () -> admin.deleteRecords(Map.of(first, RecordsToDelete.beforeOffset(6))).all().get());
        show("cleared", () -> offsets(OffsetSpec.earliest()));
        for (var replicas : List.of(List.of(1), List.of(1, 2))) {
            show("replicas " + replicas, () -> admin.alterPartitionReassignments(
                Map.of(first, Optional.of(new NewPartitionReassignment(replicas)))).all().get());
        }
        show("move to an unknown directory", () -> admin.alterReplicaLogDirs(
            Map.of(new TopicPartitionReplica(topic, 0, 1), "/unknown")).all().get());
        show("add a partition", () -> admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(3))).all().get());
        await(() -> partitions(topic).size() == 3);
        show("delete topic", () -> admin.deleteTopics(List.of(topic)).all().get());
        await(() -> !admin.listTopics().names().get().contains(topic));
        show("configs of a deleted topic", () -> overrides(topicResource));
    }

    static KafkaConsumer<String, String> consumer(Map<String, String> more) {
        var settings = new HashMap<String, Object>(more);
        settings.putAll(Map.of("bootstrap.servers", address, "auto.offset.reset", "earliest", "enable.auto.commit", "false",
            "allow.auto.create.topics", "false"));
        return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }

    static List<String> partitions(String name) throws Exception {
        return sorted(admin.describeTopics(List.of(name)).allTopicNames().get().get(name).partitions(),
            p -> p.partition() + " " + p.leader().id() + " " + p.replicas().size() + " " + p.isr().size());
    }

    static List<String> offsets(OffsetSpec spec) throws Exception {
        return sorted(admin.listOffsets(Map.of(first, spec, second, spec)).all().get().entrySet(),
            e -> e.getKey() + " " + e.getValue().offset());
    }

    static List<String> overrides(ConfigResource resource) throws Exception {
        var sources = Set.of(ConfigEntry.ConfigSource.DYNAMIC_TOPIC_CONFIG, ConfigEntry.ConfigSource.DYNAMIC_BROKER_CONFIG);
        return sorted(admin.describeConfigs(List.of(resource)).all().get().get(resource).entries().stream()
            .filter(e -> sources.contains(e.source())).toList(), e -> e.name() + "=" + e.value());
    }

    static AlterConfigOp set(String name, String value) {
        return new AlterConfigOp(new ConfigEntry(name, value), AlterConfigOp.OpType.SET);
    }

    static Void alter(ConfigResource resource, String name, String value) throws Exception {
        return admin.incrementalAlterConfigs(Map.of(resource, List.of(set(name, value)))).all().get();
    }

    static Collection<ConfigEntry> byName(Config config) {
        var entries = new TreeMap<String, ConfigEntry>();
        config.entries().forEach(e -> entries.put(e.name(), e));
        return entries.values();
    }

    static <T> List<String> sorted(Collection<T> items, Function<T, String> text) {
        var lines = new ArrayList<>(items.stream().map(text).toList());
        lines.sort(null);
        return lines;
    }

    /** Waits until the broker has applied a change. The test's timeout detects a hang. */
    static void await(Callable<Boolean> applied) throws Exception {
        while (true) {
            try {
                if (applied.call()) {
                    return;
                }
            } catch (ExecutionException e) {
                System.err.println(e);
            }
            Thread.sleep(50);
        }
    }

    /** Prints a result, or the class of the error, by which the UI decides what to show. */
    static void show(String what, Callable<Object> call) throws Exception {
        Object result;
        try {
            result = call.call();
        } catch (ExecutionException e) {
            result = e.getCause().getClass().getSimpleName();
        }
        System.out.println(what + ": " + result);
    }
}
