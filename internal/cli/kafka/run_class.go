package kafka

import (
	"context"
	"fmt"
	"strings"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/cli/machine"
)

// classes maps Java class names to tools. The Java package name is ignored, because classes have moved between Kafka
// versions.
var classes = map[string]string{"TopicCommand": "kafka-topics", "ConsoleProducer": "kafka-console-producer",
	"ConsoleConsumer": "kafka-console-consumer", "ConsumerGroupCommand": "kafka-consumer-groups",
	"ConfigCommand": "kafka-configs", "BrokerApiVersionsCommand": "kafka-broker-api-versions",
	"ClusterTool": "kafka-cluster", "StorageTool": "kafka-storage", "AclCommand": "kafka-acls",
	"GetOffsetShell": "kafka-get-offsets", "DeleteRecordsCommand": "kafka-delete-records",
	"MetadataQuorumCommand": "kafka-metadata-quorum", "ProducerPerformance": "kafka-producer-perf-test",
	"ConsumerPerformance": "kafka-consumer-perf-test", "ReassignPartitionsCommand": "kafka-reassign-partitions",
	"LeaderElectionCommand": "kafka-leader-election", "LogDirsCommand": "kafka-log-dirs",
	"TransactionsCommand": "kafka-transactions", "FeatureCommand": "kafka-features",
	"DelegationTokenCommand": "kafka-delegation-tokens", "StreamsResetter": "kafka-streams-application-reset",
	"VerifiableProducer": "kafka-verifiable-producer", "VerifiableConsumer": "kafka-verifiable-consumer"}

// runClass implements kafka-run-class, which scripts use for tools that had no wrapper script:
//
//	kafka-run-class kafka.tools.GetOffsetShell --broker-list HOST:PORT --topic orders
func runClass(ctx context.Context, m machine.Machine, args []string, io IO) int {
	if len(args) == 0 {
		fmt.Fprintln(io.Err, "USAGE: kafka-run-class CLASS [OPTIONS]")
		return 1
	}
	name := classes[className(args[0])]
	if name == "" {
		fmt.Fprintf(io.Err, "kafka-run-class: unsupported class %s. kbroker supports only the main classes of these "+
			"tools: %s\n", text.Printable(args[0]), strings.Join(mapkeys.Sorted(tools()), ", "))
		return machine.UnsupportedCode(m)
	}
	return run(ctx, m, name, args[1:], io)
}
