package kbroker

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

// failing is a fake test that records its failure.
type failing struct {
	testing.TB
	output   strings.Builder
	failed   bool
	cleanups []func()
}

func (f *failing) Cleanup(do func())               { f.cleanups = append(f.cleanups, do) }
func (f *failing) Failed() bool                    { return f.failed }
func (f *failing) Logf(format string, args ...any) { fmt.Fprintf(&f.output, format+"\n", args...) }

func (f *failing) Fatalf(format string, args ...any) {
	f.Logf(format, args...)
	f.failed = true
	runtime.Goexit()
}

// outputOf runs a test, and returns what it prints.
func outputOf(t *testing.T, test func(testing.TB)) string {
	f, ended := &failing{TB: t}, make(chan struct{})
	go func() {
		defer close(ended)
		test(f)
	}()
	<-ended
	for _, do := range slices.Backward(f.cleanups) {
		do()
	}
	return f.output.String()
}

func TestAFailedTestShowsTheBrokersTextAndReport(t *testing.T) {
	got := outputOf(t, func(t testing.TB) {
		k := Start(t)
		k.Fail(t, Requests{API: "Produce"}, Failure{Error: "NOT_ENOUGH_REPLICAS", Delay: time.Second, Times: Always})
		k.Within(time.Millisecond).CaughtUp(t, "a/b c")
	})
	for _, part := range []string{"kbroker: after 1ms: group a/b c has no assignment or offsets yet\n",
		"NOT_ENOUGH_REPLICAS"} {
		if !strings.Contains(got, part) {
			t.Errorf("%q is missing in\n%s", part, got)
		}
	}
}

func TestAFailedStartReportsTheCause(t *testing.T) {
	if _, err := Open(Flags("--tpic=a")); err == nil || !strings.Contains(err.Error(), "did you mean --topic") {
		t.Errorf("Open with a mistyped flag: got error %v, want a suggestion of --topic", err)
	}
}

func TestValuesComeBackAsTheyWereWritten(t *testing.T) {
	k := Start(t)
	values := []Data{{0, 255}, Data("größe\n"), {}, nil, Data(`{"base64":"AP8="}`)}
	for _, value := range values {
		k.Produce(t, "t", NewRecord{Value: value})
	}
	for i, r := range k.Records(t, "t", len(values)) {
		if !slices.Equal(r.Value, values[i]) || (r.Value == nil) != (values[i] == nil) {
			t.Errorf("%#v, want %#v", r.Value, values[i])
		}
	}
}

func TestAValueIsEncodedByItsSchema(t *testing.T) {
	k := Start(t)
	k.RegisterSchema(t, "a/b", Protobuf, `syntax = "proto3"; message M { string name = 1; }`)
	k.Produce(t, "t", NewRecord{Value: Data(`{"name": "x"}`), Schema: "a/b"})
	var got struct{ Name string }
	r := k.Records(t, "t", 1)[0]
	if err := r.Decode(&got); err != nil || got.Name != "x" || !strings.HasSuffix(string(r.Value), "\n\x01x") {
		t.Errorf("%q is %+v: %v", r.Value, got, err)
	}
}

func TestTheNamedBrokerIsUsedByOneTestAtATime(t *testing.T) {
	named := Start(t, Flags("--user=alice:s/cret", "--listen=0.0.0.0:0"))
	t.Setenv("KBROKER_URL", strings.Replace(named.URL(), "//", "//alice:s%2Fcret@", 1)+"/v1/")
	first, second := Start(t, Topics("orders:3")), Start(t, Topics("orders"))
	second.ProduceText(t, "orders", "x")
	named.Leader(t, "orders", 2)
	if first.Bootstrap() != named.Bootstrap() || len(first.Records(t, "orders", 0)) != 0 {
		t.Errorf("the broker is at %s, its tests at %s and %s", named.Bootstrap(), first.Bootstrap(), second.Bootstrap())
	}
}

func TestCleanReturnsToTheSetupFile(t *testing.T) {
	kafka := Start(t, Setup("../testdata/setup.yaml"))
	t.Setenv("KBROKER_URL", kafka.URL())
	for _, k := range []*Kafka{Start(t), Start(t)} { // the second is a cluster in the first
		k.ProduceText(t, "rates", "added")
		k.Clean(t)
		if got := k.Records(t, "rates", 1); len(got) != 1 || string(got[0].Value) != "seeded" {
			t.Errorf("records: %+v", got)
		}
	}
}

func TestKeepOffsets_continues_the_offsets_after_Clean(t *testing.T) {
	keeping := Start(t, Topics("rates"), KeepOffsets())
	for _, c := range []struct {
		what  string
		kafka *Kafka
		want  int64
	}{
		{"by default", Start(t, Topics("rates")), 0},
		{"with KeepOffsets", keeping, 2},
		{"in its cluster", keeping.Cluster(t, 1, "rates"), 2},
	} {
		c.kafka.ProduceText(t, "rates", "a", "b")
		c.kafka.Clean(t)
		c.kafka.ProduceText(t, "rates", "c")
		if got := c.kafka.Records(t, "rates", 1)[0].Offset; got != c.want {
			t.Errorf("the first offset %s: got %d, want %d", c.what, got, c.want)
		}
	}
}
