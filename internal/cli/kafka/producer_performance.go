package kafka

import (
	"cmp"
	cryptorand "crypto/rand"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/cli/lookup"
)

func producerPerformanceTool() tool {
	return tool{"This tool is used to verify the producer performance.", []option{
		connection[0], connection[1],
		{"topic", "<NAME>", "The topic."},
		{"num-records", "<N>", "Number of records to produce."},
		{"record-size", "<BYTES>", "Size of each record in bytes."},
		{"payload-file", "<FILE>", "File of payloads to choose from, one per line."},
		{"payload-delimiter", "<PATTERN>", "Regular expression between the payloads of --payload-file; \\n by default."},
		{"payload-monotonic", "", "Use increasing integers as payloads."},
		{"throughput", "<N>", "Maximum records per second; -1 for no limit."},
		{"command-property", "<NAME=VALUE>...", "Producer properties."},
		{"producer-props", "<NAME=VALUE>...", "Deprecated; use --command-property and --bootstrap-server."},
		{"producer.config", "<FILE>", "Deprecated; use --command-config."},
		{"reporting-interval", "<MS>", "Interval between statistics; 5000 by default."},
		{"transactional-id", "<ID>", "Produce in transactions, with this transactional.id."},
		{"transaction-duration-ms", "<MS>", "Produce in transactions, and commit each after this long; 3000 by default."},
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
	rate, err := strconv.ParseFloat(strings.TrimSpace(cmp.Or(c.text("throughput"), "-1")), 64)
	if err != nil {
		return usageErrorf("Cannot parse argument '%s' of option throughput", c.text("throughput"))
	}
	interval, err := c.number("reporting-interval", 5000)
	if err != nil {
		return err
	}
	payload, err := c.payload()
	if err != nil {
		return err
	}
	transactionDuration, err := c.transactionDuration(props)
	if err != nil {
		return err
	}
	kind := plainProducer
	if transactionDuration > 0 {
		kind = transactionalProducer
	}
	cfg, err := c.readClientConfig(kind, "perf-producer-client", props)
	if err != nil {
		return err
	}

	out, err := c.connectSender(cfg, props, lookup.DefaultBatchBytes)
	if err != nil {
		return err
	}
	defer out.close()
	// Larger batches than the smallest record needs could exceed the topic's limit, but a transaction has only one client.
	reserved := payload.smallest
	if transactionDuration > 0 {
		reserved = payload.largest
	}
	if err := out.reserve(serializedSize(&kgo.Record{Value: reserved})); err != nil {
		return err
	}

	began := time.Now()
	m := &producerMeasurement{
		c:                   c,
		out:                 out,
		payload:             payload.next,
		rate:                rate,
		reportingInterval:   time.Duration(interval) * time.Millisecond,
		transactionDuration: transactionDuration,
		all:                 latencies{start: began},
		window:              latencies{start: began},
	}
	return m.run(count)
}

// defaultTransactionMillis is the default of --transaction-duration-ms.
const defaultTransactionMillis = 3000

// transactionDuration returns how long each transaction lasts, or 0 if there are none. With transactions, it sets
// transactional.id in props.
func (c *call) transactionDuration(props map[string]string) (time.Duration, error) {
	id := strings.TrimSpace(props["transactional.id"])
	if c.has("transactional-id") {
		if id = strings.TrimSpace(c.text("transactional-id")); id == "" {
			return 0, usageErrorf("--transactional-id must not be empty")
		}
	}
	if id == "" && !c.has("transaction-duration-ms") {
		return 0, nil
	}

	ms, err := c.int32("transaction-duration-ms", defaultTransactionMillis)
	if err != nil {
		return 0, err
	}
	if ms <= 0 {
		return 0, usageErrorf("--transaction-duration-ms should be greater than zero")
	}
	props["transactional.id"] = cmp.Or(id, "performance-producer-"+cryptorand.Text())
	return time.Duration(ms) * time.Millisecond, nil
}

// producerMeasurement is one run of kafka-producer-perf-test.
type producerMeasurement struct {
	c                   *call
	out                 *sender
	payload             func(n int64) []byte
	rate                float64 // records per second; no limit unless it is positive
	reportingInterval   time.Duration
	transactionDuration time.Duration // 0 without transactions

	mu          sync.Mutex // guards the fields below
	all, window latencies
	failed      int64
}

func (m *producerMeasurement) run(count int64) error {
	var err error
	if m.transactionDuration > 0 {
		err = m.sendInTransactions(count)
	} else {
		_, err = m.sendRecords(0, count, func() bool { return false })
	}
	if err != nil {
		return err
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.c.printf("%s, %d ms 50th, %d ms 95th, %d ms 99th, %d ms 99.9th.\n", m.all.summary(6, 2), m.all.percentile(50),
		m.all.percentile(95), m.all.percentile(99), m.all.percentile(99.9))
	if m.failed > 0 {
		return fmt.Errorf("failed to produce %d records", m.failed)
	}
	return nil
}

// sendRecords sends the records from number n on, until count is reached, the tool is interrupted or isDue reports
// true. It waits for their outcomes, and returns the number of the next record.
func (m *producerMeasurement) sendRecords(n, count int64, isDue func() bool) (int64, error) {
	for due := false; !due && n < count && m.c.ctx.Err() == nil; n++ {
		if m.rate > 0 {
			wake.Sleep(m.c.ctx, time.Until(m.all.start.Add(time.Duration(float64(n)/m.rate*float64(time.Second)))))
		}
		sent := time.Now()
		done := func(r *kgo.Record, err error) { m.recordOutcome(time.Since(sent), len(r.Value), err) }
		if err := m.out.send(&kgo.Record{Value: m.payload(n)}, done); err != nil {
			return n, err
		}
		due = isDue()
	}
	return n, m.out.flush()
}

// sendInTransactions aborts the current transaction and stops if one of its records fails, or if it is interrupted.
func (m *producerMeasurement) sendInTransactions(count int64) (err error) {
	for n := int64(0); n < count && m.c.ctx.Err() == nil; {
		if err := m.c.client.BeginTransaction(); err != nil {
			return err
		}
		deadline := time.Now().Add(m.transactionDuration)
		if n, err = m.sendRecords(n, count, func() bool { return !time.Now().Before(deadline) }); err != nil {
			return err // the coordinator aborts the transaction after its timeout
		}

		m.mu.Lock()
		isComplete := m.failed == 0 && m.c.ctx.Err() == nil
		m.mu.Unlock()
		if !isComplete {
			fmt.Fprintln(m.c.Err, "aborting the last transaction")
			return m.c.client.EndTransaction(m.out.ctx, kgo.TryAbort)
		}
		if err := m.c.client.EndTransaction(m.out.ctx, kgo.TryCommit); err != nil {
			return err
		}
	}
	return nil
}

func (m *producerMeasurement) recordOutcome(took time.Duration, size int, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil {
		m.failed++
		if m.failed == 1 {
			m.out.reportFailure(err)
		}
		return
	}

	m.all.add(took, size)
	m.window.add(took, size)
	if time.Since(m.window.start) >= m.reportingInterval {
		m.c.printf("%s.\n", m.window.summary(1, 1))
		m.window = latencies{start: time.Now()}
	}
}

// payloads are the values of the records.
type payloads struct {
	next func(n int64) []byte // returns the value of the nth record
	// smallest and largest have the extreme sizes of the values. They are nil if all values are tiny.
	smallest, largest []byte
}

func (c *call) payload() (payloads, error) {
	size, err := c.number("record-size", 0)
	if err != nil {
		return payloads{}, err
	}
	switch {
	case c.has("payload-monotonic"):
		return payloads{next: func(n int64) []byte { return fmt.Append(nil, n) }}, nil
	case c.has("payload-file"):
		return c.payloadsOfFile()
	case size <= 0 || size > maxRecordSize:
		return payloads{}, usageErrorf("one of the arguments --record-size --payload-file --payload-monotonic is required")
	}
	random := func(int64) []byte {
		value := make([]byte, size)
		for i := range value {
			value[i] = 'A' + byte(rand.UintN(26))
		}
		return value
	}
	sample := make([]byte, size)
	return payloads{next: random, smallest: sample, largest: sample}, nil
}

func (c *call) payloadsOfFile() (payloads, error) {
	content, err := c.machine.ReadFile(c.text("payload-file"))
	if err != nil {
		return payloads{}, err
	}
	delimiter := "\n"
	if c.has("payload-delimiter") {
		delimiter = c.text("payload-delimiter")
	}
	expression, err := separatorPattern("--payload-delimiter", delimiter)
	if err != nil {
		return payloads{}, err
	}

	var values [][]byte
	for _, value := range splitLikeJava(string(content), delimiter, expression) {
		if value != "" {
			values = append(values, []byte(value))
		}
	}
	if len(values) == 0 {
		return payloads{}, fmt.Errorf("File path %s is empty", c.text("payload-file"))
	}
	bySize := func(a, b []byte) int { return len(a) - len(b) }
	return payloads{
		next:     func(int64) []byte { return values[rand.IntN(len(values))] },
		smallest: slices.MinFunc(values, bySize),
		largest:  slices.MaxFunc(values, bySize),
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
