package broker

import (
	"fmt"
	"io"
	"strings"
	"time"
)

// redpandaLines are Redpanda's startup lines. It logs to standard error.
const redpandaLines = "Started Kafka API server\nSuccessfully started Redpanda!\n"

// PrintStartupLines prints the lines of Kafka's, ZooKeeper's and Redpanda's logs that tools wait for in a container.
// The broker must be ready. Each line appears once on standard output, because some tools count them.
func (b *Broker) PrintStartupLines(stdout, stderr io.Writer) {
	var lines strings.Builder
	for _, l := range b.cfg.Listeners {
		fmt.Fprintf(&lines, "Awaiting socket connections on %s.\n", l.Addresses[0])
	}
	fmt.Fprintf(&lines, `Creating new log file
Transitioning from RECOVERY to RUNNING
Kafka startTimeMs: %[2]d
[KafkaServer id=%[1]d] started (kafka.server.KafkaServer)
[KafkaRaftServer nodeId=%[1]d] Kafka Server started (kafka.server.KafkaRaftServer)
Kafka broker started
Checking need to trigger auto leader balancing
`, b.cfg.NodeID, time.Now().UnixMilli())

	fmt.Fprint(stderr, redpandaLines)
	fmt.Fprint(stdout, lines.String()+redpandaLines)
}
