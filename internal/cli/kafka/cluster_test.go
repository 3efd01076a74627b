package kafka_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/cli/kafka"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestCluster_takes_the_short_options(t *testing.T) {
	broker := kbrokertest.Start(t, kbrokertest.Flag("user", "admin:secret")).Addr()
	login := testkit.TempFile(t, "client.properties", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+
		`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" `+
		`password="secret";`)
	for command, want := range map[string]string{"cluster-id": "Cluster ID: ", "unregister -i 7": "NotRegistered"} {
		var out bytes.Buffer
		args := append(strings.Fields(command), "-c", login, "-b", broker)
		kafka.Call(t.Context(), "kafka-cluster", args, kafka.IO{Out: &out, Err: &out})
		if !strings.Contains(out.String(), want) {
			t.Errorf("kafka-cluster %s: got %q, want %q", command, &out, want)
		}
	}
}
