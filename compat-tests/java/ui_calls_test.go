package java

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// uiClients are the releases of the Java client in Provectus' kafka-ui 0.7 and in Kafbat's 1.5.
var uiClients = []string{"3.5.0", "3.9.1"}

// TestUICalls runs UiCalls.java against Apache Kafka and kbroker, and compares what the pages would show.
func TestUICalls(t *testing.T) {
	t.Parallel()
	settings := []string{"group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=5"}
	kafka := newKafka(t, settings...)
	kafka.start(t)
	broker := proc.Start(t, "--set", settings[0], "--set", settings[1])

	for _, client := range uiClients {
		t.Run(client, func(t *testing.T) {
			classpath := proc.MavenClasspath(t, "org.apache.kafka:kafka-clients:"+client)
			want, got := uiPages(t, classpath, kafka.addr, client), uiPages(t, classpath, broker.Addr, client)
			if d := difference(want, got); len(d) > 0 {
				t.Errorf("Kafka's lines behind -, ours behind +\n%s", strings.Join(d, "\n"))
			}
			t.Logf("compared %d lines:\n%s", len(want), strings.Join(want, "\n"))
		})
	}
}

// uiPages returns the lines that UiCalls.java prints, without kbroker's own configs.
func uiPages(t *testing.T, classpath, address, prefix string) []string {
	t.Helper()
	args := append(javaFlags(t, "OFF"), "-cp", classpath, "UiCalls.java", address, prefix)
	cmd := exec.CommandContext(testkit.Within(t, 5*time.Minute), "java", args...)
	var errs strings.Builder
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("UiCalls.java against %s: %v\n%s%s", address, err, out, &errs)
	}
	return slices.DeleteFunc(strings.Split(strings.TrimSpace(string(out)), "\n"), func(line string) bool {
		return strings.Contains(line, " config kbroker.")
	})
}
