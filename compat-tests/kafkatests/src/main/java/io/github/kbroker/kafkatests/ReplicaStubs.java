package io.github.kbroker.kafkatests;

import kafka.cluster.Partition;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.message.DescribeLogDirsRequestData;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponseTopic;
import org.apache.kafka.common.requests.DescribeLogDirsRequest;
import org.apache.kafka.common.requests.DescribeLogDirsResponse;
import org.apache.kafka.storage.internals.log.UnifiedLog;
import scala.Option;

/** Stands in for a broker's replica, as far as tests only ask whether it exists, and whether it is the leader. */
record ReplicaStubs(Cluster cluster, Node broker, TopicPartition name) {
  Option<UnifiedLog> log() {
    if (!exists()) return Option.empty();
    return Option.apply(ServerStubs.stub(UnifiedLog.class, invocation -> {
      throw new NeedsKafkaServer("log." + invocation.getMethod().getName());
    }));
  }

  Option<Partition> partition() {
    if (!exists()) return Option.empty();
    return Option.apply(ServerStubs.stub(Partition.class, invocation -> switch (invocation.getMethod().getName()) {
      case "leaderLogIfLocal" -> isLeader() ? log() : Option.empty();
      case "leaderIdIfLocal" -> isLeader() ? Option.apply(broker.id) : Option.empty();
      default -> throw new NeedsKafkaServer("partition." + invocation.getMethod().getName());
    }));
  }

  private boolean exists() {
    if (!broker.isStarted()) return false;
    DescribeLogDirsRequest allTopics =
        new DescribeLogDirsRequest.Builder(new DescribeLogDirsRequestData().setTopics(null)).build();
    DescribeLogDirsResponse response = (DescribeLogDirsResponse) cluster.send(broker, allTopics);
    return response.data().results().stream()
        .flatMap(directory -> directory.topics().stream())
        .filter(topic -> topic.name().equals(name.topic()))
        .flatMap(topic -> topic.partitions().stream())
        .anyMatch(partition -> partition.partitionIndex() == name.partition());
  }

  private boolean isLeader() {
    MetadataResponseTopic topic = cluster.metadata(broker).data().topics().find(name.topic());
    return topic != null && topic.partitions().stream()
        .anyMatch(partition -> partition.partitionIndex() == name.partition() && partition.leaderId() == broker.id);
  }
}
