package registry

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/kbroker/kbroker/compat-tests/proc"
)

// TestScale measures a registry of 10,000 subjects with 5 versions each, for docs/reference/performance.md. It needs
// Linux, and KBROKER_MEASURE=1.
func TestScale(t *testing.T) {
	if os.Getenv("KBROKER_MEASURE") == "" {
		t.Skip("a measurement: set KBROKER_MEASURE=1")
	}
	const subjects, versions, registered, lookUps = 10_000, 5, 500, 5000
	b := proc.Start(t)
	cl := clientOf(t, b, sr.HTTPClient(http.DefaultClient)) // without a time limit
	start := func() time.Duration {
		var took []time.Duration
		for range 9 {
			b.Stop()
			b.Restart(t)
			took = append(took, cpuOf(t, b))
		}
		slices.Sort(took)
		return took[len(took)/2]
	}
	cost := func(times int, do func(i int)) time.Duration {
		before := cpuOf(t, b)
		for i := range times {
			do(i)
		}
		return (cpuOf(t, b) - before) / time.Duration(times)
	}
	t.Logf("empty: the start takes %v of CPU, %d MiB of memory", start(), memoryOf(t, b))
	register := func(i int) {
		schema := sr.Schema{Schema: orderSchema(i/versions, i%versions)}
		must(cl.RegisterSchema(t.Context(), fmt.Sprintf("topic-%d-value", i/versions), schema, -1, -1))(t)
	}
	t.Logf("empty: a registration takes %v of CPU", cost(registered, register))
	producer := must(kgo.NewClient(kgo.SeedBrokers(b.Addr), kgo.DefaultProduceTopic("_schemas"),
		kgo.ProducerBatchCompression(kgo.NoCompression())))(t)
	var records []*kgo.Record // the others are written as a mirror would write them
	bytes := 0
	for i := registered; i < subjects*versions; i++ {
		text := orderSchema(i/versions, i%versions)
		name := fmt.Sprintf(`"subject":"topic-%d-value","version":%d`, i/versions, 1+i%versions)
		records = append(records, &kgo.Record{Key: fmt.Appendf(nil, `{"keytype":"SCHEMA",%s,"magic":1}`, name),
			Value: fmt.Appendf(nil, `{%s,"id":%d,"schemaType":"AVRO","schema":%q,"deleted":false}`, name, i+1, text)})
		bytes += len(text)
	}
	must(0, producer.ProduceSync(t.Context(), records...).FirstErr())(t)
	producer.Close()
	t.Logf("the schemas have %d MiB of text", bytes>>20)
	t.Logf("full: the start takes %v of CPU, %d MiB of memory", start(), memoryOf(t, b))
	lookUp := func(int) { must(cl.SchemaByID(t.Context(), 1+rand.IntN(subjects*versions)))(t) }
	t.Logf("the first look-up takes %v of CPU, and leaves %d MiB of memory", cost(1, lookUp), memoryOf(t, b))
	t.Logf("a look-up by id takes %v of CPU", cost(lookUps, lookUp))
	t.Logf("GET /live takes %v of CPU", cost(lookUps, func(int) {
		resp, err := http.Get("http://" + b.HTTP + "/live")
		if err != nil {
			t.Fatal(err)
		}
		io.Copy(io.Discard, resp.Body)
		resp.Body.Close()
	}))
	t.Logf("the next registrations take %v of CPU each", cost(20, func(i int) { register(subjects*versions + i) }))
}

// orderSchema returns a record of six fields, and one more with each version.
func orderSchema(subject, version int) string {
	var fields []string
	for i := range 6 + version {
		fields = append(fields, fmt.Sprintf(`{"name":"field_%d","type":["null","string"],"default":null}`, i))
	}
	return fmt.Sprintf(`{"type":"record","name":"Order%d","namespace":"com.example.shop","fields":[%s]}`, subject,
		strings.Join(fields, ","))
}

// cpuOf returns how long the broker's threads have run.
func cpuOf(t testing.TB, b *proc.Broker) (sum time.Duration) {
	tasks := fmt.Sprintf("/proc/%d/task/", b.Pid())
	for _, task := range must(os.ReadDir(tasks))(t) {
		stat := must(os.ReadFile(tasks + task.Name() + "/schedstat"))(t)
		sum += time.Duration(must(strconv.Atoi(strings.Fields(string(stat))[0]))(t))
	}
	return sum
}

// memoryOf returns the broker's resident memory without files, in MiB.
func memoryOf(t *testing.T, b *proc.Broker) int {
	_, rest, _ := strings.Cut(string(must(os.ReadFile(fmt.Sprintf("/proc/%d/status", b.Pid())))(t)), "RssAnon:")
	return must(strconv.Atoi(strings.Fields(rest)[0]))(t) >> 10
}
