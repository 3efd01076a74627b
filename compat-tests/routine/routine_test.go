// Package routine runs everyday operations and clean-up scripts, and compares what kcat and franz-go then see with what
// they see on Apache Kafka. KBROKER_ORACLE=1 runs the same cases on Kafka, and records testdata again.
package routine

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMain(m *testing.M) { proc.Main(m) }

// timeout only detects a hang.
const timeout = 90 * time.Second

// settings apply to Kafka and kbroker. They make background work start soon.
var settings = []string{"auto.create.topics.enable=false", "offsets.topic.num.partitions=1",
	"transaction.state.log.num.partitions=1", "log.segment.bytes=1048576", "log.cleaner.backoff.ms=200",
	"log.cleaner.min.cleanable.ratio=0", "log.retention.check.interval.ms=500", "log.initial.task.delay.ms=0",
	"min.insync.replicas=1"}

// deployment is a standalone broker or a cluster, of Kafka or kbroker. Node IDs start at 1.
type deployment interface {
	addrs() string
	dataDir(id int32) string
	// start returns when the brokers accept connections.
	start(ids ...int32) error
	// stop sends SIGTERM, and kill SIGKILL. Both wait for the exit.
	stop(ids ...int32) error
	kill(ids ...int32) error
}

// testCase must leave all brokers running, because the cases of a suite share one Kafka.
type testCase struct {
	name string
	do   func(*run)
}

type suite struct {
	brokers int
	// routine is set if kbroker has no reason for an alarm.
	routine bool
	// wipes is set if a case may leave Kafka unusable.
	wipes bool
}

func (s suite) run(t *testing.T, cases []testCase) {
	if os.Getenv("KBROKER_ORACLE") != "" {
		s.record(t, cases)
		return
	}
	t.Parallel()
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			k := startKbroker(t, s.brokers)
			got := s.observe(t, k, c)
			if want := testkit.ReadFile(t, recording(t)); got != want {
				t.Errorf("kbroker:\n%s\nKafka:\n%s", got, want)
			}
			if s.routine {
				k.checkNoAlarm(t)
			}
		})
	}
}

func (s suite) record(t *testing.T, cases []testCase) {
	var shared *kafka
	if !s.wipes {
		shared = startKafka(t, s.brokers)
	}
	for _, c := range cases {
		passed := t.Run(c.name, func(t *testing.T) {
			k := shared
			if s.wipes {
				k = startKafka(t, s.brokers)
			}
			testkit.Check(t, os.MkdirAll(filepath.Dir(recording(t)), 0o755))
			testkit.WriteFile(t, recording(t), s.observe(t, k, c))
		})
		if !passed && !s.wipes {
			return
		}
	}
}

func recording(t *testing.T) string {
	return filepath.Join("testdata", strings.TrimPrefix(t.Name(), "Test")+".txt")
}

func (s suite) observe(t *testing.T, d deployment, c testCase) string {
	r := newRun(t, d, s.brokers, strings.ReplaceAll(c.name, " ", "-"))
	c.do(r)
	r.settle()
	return r.seen.String()
}

// run is one case on one deployment.
type run struct {
	*testing.T
	brokers deployment
	all     []int32 // the node IDs
	// topic has one partition. It is also the name of the case's group and transactional ID.
	topic string
	seen  *strings.Builder
}

func newRun(t *testing.T, d deployment, brokers int, topic string) *run {
	r := &run{T: t, brokers: d, topic: topic, seen: &strings.Builder{}}
	for id := range int32(brokers) {
		r.all = append(r.all, id+1)
	}
	return r
}

// note adds an observation that must be the same as on Kafka.
func (r *run) note(what string, value any) {
	fmt.Fprintln(r.seen, strings.TrimSpace(fmt.Sprintf("%s: %v", what, value)))
}

// withTopic returns the run with another topic.
func (r *run) withTopic(suffix any) *run {
	other := *r
	other.topic = fmt.Sprint(r.topic, "-", suffix)
	return &other
}

func (r *run) check(err error) {
	r.Helper()
	if err != nil {
		r.Fatalf("%s: %v\nseen so far:\n%s", r.topic, err, r.seen)
	}
}

func (r *run) eventually(try func() error) {
	r.Helper()
	r.check(testkit.Retry(r.Context(), timeout, try))
}

func (r *run) start(ids ...int32) { r.Helper(); r.check(r.brokers.start(ids...)) }
func (r *run) stop(ids ...int32)  { r.Helper(); r.check(r.brokers.stop(ids...)) }
func (r *run) kill(ids ...int32)  { r.Helper(); r.check(r.brokers.kill(ids...)) }

// replace gives a broker an empty disk.
func (r *run) replace(id int32) {
	r.stop(id)
	r.check(os.RemoveAll(r.brokers.dataDir(id)))
	r.start(id)
	r.settle()
}

// segments returns the names of the topic's segment files on a broker, oldest first.
func (r *run) segments(id int32) []string {
	return testkit.Must(filepath.Glob(filepath.Join(r.brokers.dataDir(id), r.topic+"-0", "*.log")))
}
