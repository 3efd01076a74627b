package kafka

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/cli/lookup"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

func producerPerformanceTool() tool {
	return tool{"This tool is used to verify the producer performance.", []option{
		connection[0], connection[1],
		{"topic", "<NAME>", "The topic."},
		{"num-records", "<N>", "Number of records to produce."},
		{"record-size", "<BYTES>", "Size of each record in bytes."},
		{"payload-file", "<FILE>", "File of payloads to choose from, one per line."},
		{"payload-delimiter", "<TEXT>", "Delimiter of the payloads in --payload-file; \\n by default."},
		{"payload-monotonic", "", "Use increasing integers as payloads."},
		{"throughput", "<N>", "Maximum records per second; -1 for no limit."},
		{"command-property", "<NAME=VALUE>...", "Producer properties."},
		{"producer-props", "<NAME=VALUE>...", "Deprecated; use --command-property and --bootstrap-server."},
		{"producer.config", "<FILE>", "Deprecated; use --command-config."},
		{"reporting-interval", "<MS>", "Interval between statistics; 5000 by default."},
		{"print-metrics", "", ignored},
	}, (*call).measureProducer}
}

func (c *call) measureProducer() error {
	props, err := c.clientProperties([]string{"producer.config", "command-config"},
		[]string{"producer-props", "command-property"})
	if err != nil {
		return err
	}
	if servers := props["bootstrap.servers"]; servers != "" && !c.has("bootstrap-server") {
		c.arguments["bootstrap-server"] = []string{servers}
	}
	if err := c.need("topic", "num-records", "bootstrap-server"); err != nil {
		return err
	}
	count, err := c.number("num-records", 0)
	if err != nil {
		return err
	}
	rate, err := c.number("throughput", -1)
	if err != nil {
		return err
	}
	interval, err := c.number("reporting-interval", 5000)
	if err != nil {
		return err
	}
	payload, err := c.payload()
	if err != nil {
		return err
	}
	opts, err := c.producerOptions(props)
	if err != nil {
		return err
	}
	limit := &lookup.BatchLimit{}
	if err := c.connect(props, append(opts, limit.Option())...); err != nil {
		return err
	}
	limit.SetFromTopic(c.ctx, c.admin, c.text("topic"), lookup.DefaultBatchBytes)
	ctx, cancel := kafkaclient.WithGracePeriod(c.ctx)
	defer cancel()
	began := time.Now()
	all, window := &latencies{start: began}, &latencies{start: began}
	var failed int64
	var mutex sync.Mutex // guards the variables above
	for n := int64(0); n < count && c.ctx.Err() == nil; n++ {
		if rate > 0 {
			wake.Sleep(c.ctx, time.Until(began.Add(time.Duration(float64(n)/float64(rate)*float64(time.Second)))))
		}
		sent := time.Now()
		c.client.Produce(ctx, &kgo.Record{Topic: c.text("topic"), Value: payload(n)}, func(r *kgo.Record, err error) {
			mutex.Lock()
			defer mutex.Unlock()
			if err != nil {
				failed++
				if failed == 1 {
					fmt.Fprintf(c.Err, "failed to produce a record: %s\n", formatException(err))
				}
				return
			}
			took := time.Since(sent)
			all.add(took, len(r.Value))
			window.add(took, len(r.Value))
			if time.Since(window.start) >= time.Duration(interval)*time.Millisecond {
				c.printf("%s.\n", window.summary(1, 1))
				*window = latencies{start: time.Now()}
			}
		})
	}
	if err := kafkaclient.Flush(ctx, c.client, c.Err); err != nil {
		return err
	}
	mutex.Lock()
	defer mutex.Unlock()
	c.printf("%s, %d ms 50th, %d ms 95th, %d ms 99th, %d ms 99.9th.\n", all.summary(6, 2), all.percentile(50),
		all.percentile(95), all.percentile(99), all.percentile(99.9))
	if failed > 0 {
		return fmt.Errorf("failed to produce %d records", failed)
	}
	return nil
}

// payload returns a function that generates the value of the nth record.
func (c *call) payload() (func(int64) []byte, error) {
	size, err := c.number("record-size", 0)
	if err != nil {
		return nil, err
	}
	switch {
	case c.has("payload-monotonic"):
		return func(n int64) []byte { return fmt.Append(nil, n) }, nil
	case c.has("payload-file"):
		content, err := c.machine.ReadFile(c.text("payload-file"))
		if err != nil {
			return nil, err
		}
		delimiter := "\n"
		if c.has("payload-delimiter") {
			delimiter = strings.ReplaceAll(c.text("payload-delimiter"), `\n`, "\n")
		}
		lines := slices.DeleteFunc(bytes.Split(content, []byte(delimiter)), func(b []byte) bool { return len(b) == 0 })
		if len(lines) == 0 {
			return nil, fmt.Errorf("File path %s is empty", c.text("payload-file"))
		}
		return func(int64) []byte { return lines[rand.IntN(len(lines))] }, nil
	case size <= 0 || size > maxRecordSize:
		return nil, usageErrorf("one of the arguments --record-size --payload-file --payload-monotonic is required")
	}
	return func(int64) []byte {
		value := make([]byte, size)
		for i := range value {
			value[i] = 'A' + byte(rand.UintN(26))
		}
		return value
	}, nil
}

const (
	maxRecordSize = 64 << 20
	// maxLatency is the upper bound of the latency histogram, in milliseconds.
	maxLatency = 120_000
)

// latencies is a histogram of record latencies.
type latencies struct {
	start          time.Time
	count, bytes   int64
	total, slowest time.Duration
	byMillis       []int64 // record count by latency in milliseconds
}

func (l *latencies) add(took time.Duration, size int) {
	l.count, l.bytes, l.total, l.slowest = l.count+1, l.bytes+int64(size), l.total+took, max(l.slowest, took)
	ms := int(min(took.Milliseconds(), maxLatency))
	if ms >= len(l.byMillis) {
		l.byMillis = append(l.byMillis, make([]int64, ms+1-len(l.byMillis))...)
	}
	l.byMillis[ms]++
}

// summary formats the statistics like Kafka's tool, with the given number of decimals for the record rate and for the
// latencies.
func (l *latencies) summary(rateDigits, latencyDigits int) string {
	seconds, count := max(time.Since(l.start).Seconds(), 0.001), float64(max(l.count, 1))
	return fmt.Sprintf("%d records sent, %.*f records/sec (%.2f MB/sec), %.*f ms avg latency, %.*f ms max latency",
		l.count, rateDigits, float64(l.count)/seconds, float64(l.bytes)/seconds/(1<<20),
		latencyDigits, float64(l.total.Microseconds())/1000/count, latencyDigits, float64(l.slowest.Microseconds())/1000)
}

// percentile returns a latency percentile in milliseconds.
func (l *latencies) percentile(percent float64) int {
	seen := int64(0)
	for ms, n := range l.byMillis {
		seen += n
		if float64(seen) >= float64(l.count)*percent/100 {
			return ms
		}
	}
	return 0
}
