package registry

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

// BenchmarkSchemaValidation measures the broker's CPU time for uncompressed produce requests to topics without
// validation, with the ID check, and with the payload check. The topics take turns in random order, so that load on the
// machine and garbage collection affect all alike. One operation is a round of requests to each topic.
func BenchmarkSchemaValidation(b *testing.B) {
	if runtime.GOOS != "linux" {
		b.Skip("it reads the broker's CPU time from /proc")
	}
	const requestsPerRound = 200
	for _, shape := range []struct{ records, minBytes, maxBytes int }{
		{1, 100, 100}, {150, 100, 100}, {150, 50, 150}, {16, 500, 1500},
	} {
		b.Run(fmt.Sprintf("records=%d/bytes=%d-%d", shape.records, shape.minBytes, shape.maxBytes), func(b *testing.B) {
			broker := proc.Start(b)
			admin, registry := kadm.NewClient(testkit.ClientOf(b, broker.Addr)), clientOf(b, broker)
			records, rng := batch.NewBuilder(), rand.New(rand.NewPCG(1, 2))
			for range shape.records {
				size := shape.minBytes + rng.IntN(shape.maxBytes-shape.minBytes+1)
				value := append(binary.AppendVarint([]byte{0, 0, 0, 0, 1}, int64(size)), strings.Repeat("x", size)...)
				records.Append(time.Now().UnixMilli(), nil, value)
			}
			topics, frames := []string{"off", "id", "payload"}, map[string][]byte{}
			settings := []string{"retention.ms", "confluent.value.schema.validation", "kbroker.value.schema.payload.validation"}
			for i, topic := range topics {
				config := map[string]*string{settings[i]: new("true")}
				if i == 0 {
					config = nil
				}
				must(admin.CreateTopic(b.Context(), 1, 1, config, topic))(b)
				must(registry.CreateSchema(b.Context(), topic+"-value", sr.Schema{Schema: `"string"`}))(b)
				req := testkit.ProduceRequest(topic, 0, 1, records.Build())
				req.Version = 9
				frames[topic] = testkit.Frame("bench", req, 1)
			}
			conn, cpu := testkit.Dial(b, broker.Addr), map[string]time.Duration{}
			for b.Loop() {
				rng.Shuffle(len(topics), func(i, j int) { topics[i], topics[j] = topics[j], topics[i] })
				for _, topic := range topics {
					must(0, conn.SetDeadline(time.Now().Add(time.Minute)))(b)
					before := cpuOf(b, broker)
					for range requestsPerRound {
						resp := kmsg.ProduceResponse{Version: 9}
						must(conn.Write(frames[topic]))(b)
						must(testkit.ReadResponse(conn, &resp))(b)
						if code := resp.Topics[0].Partitions[0].ErrorCode; code != 0 {
							b.Fatalf("topic %s: error code %d", topic, code)
						}
					}
					cpu[topic] += cpuOf(b, broker) - before
				}
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(cpu["off"])/float64(b.N*requestsPerRound), "off-cpu-ns/request")
			b.ReportMetric(float64(cpu["id"])/float64(cpu["off"]), "id/off")
			b.ReportMetric(float64(cpu["payload"])/float64(cpu["off"]), "payload/off")
		})
	}
}
