package rest_test

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/scenario"
	"github.com/kbroker/kbroker/kbrokertest"
)

// The schemas that scripts name. v1, v2 and v3 are compatible in all directions, other with none of them.
const (
	v1    = `{"type":"record","name":"R","fields":[{"name":"a","type":"int"}]}`
	v2    = `{"type":"record","name":"R","fields":[{"name":"a","type":"int"},{"name":"b","type":"int","default":0}]}`
	v3    = `{"type":"record","name":"R","fields":[{"name":"a","type":"int"},{"name":"c","type":"int","default":0}]}`
	other = `{"type":"record","name":"R","fields":[{"name":"z","type":"string"}]}`
	outer = `{"type":"record","name":"Outer","fields":[{"name":"r","type":"R"}]}`
	whole = `{"type":"record","name":"Outer","fields":[{"name":"r","type":` + v1 + `}]}`
)

// The scripts in testdata/scripts have these lines:
//
//	METHOD PATH [BODY] STATUS [ANSWER]   a request and its expected response; `text` and $name are schemas, as strings
//	record KEY VALUE                     another writer's record
//	last KEY VALUE                       the topic's last record, byte for byte
//	no topic, compact, restart
//
// In a cluster, each request goes to the next broker, which must see the previous broker's writes.
func TestScripts(t *testing.T) {
	for _, brokers := range []int{1, 3} {
		t.Run(strconv.Itoa(brokers), func(t *testing.T) {
			t.Parallel()
			scenario.Run(t, "testdata/scripts", func(t *testing.T) scenario.Driver {
				// IDs outlive a reset, so each script needs its own cluster.
				s := &stage{Cluster: kbrokertest.StartCluster(t, brokers, withHTTP()...), brokers: brokers}
				return func(line string) []string {
					s.do(t, line)
					return nil // each line has its own response
				}
			})
		})
	}
}

type stage struct {
	*kbrokertest.Cluster
	brokers, requests int
}

func (s *stage) send(t *testing.T, method, path, body string) response {
	s.requests++
	return send(t, method, urlOf(s.Broker(1+s.requests%s.brokers))+path, body)
}

func (s *stage) everything(t *testing.T) (all string) {
	for _, path := range []string{"/schemas?deleted=true", "/config", "/mode", "/contexts"} {
		all += s.send(t, "GET", path, "").body + "\n"
	}
	return all
}

// restart replaces the brokers' states by ones with the same data, as a snapshot does. Nothing may change by that.
func (s *stage) restart(t *testing.T) {
	before := s.everything(t)
	s.Restore(t, s.Snapshot(t))
	if after := s.everything(t); after != before {
		t.Errorf("after a restart it has\n%s\ninstead of\n%s", after, before)
	}
}

// compact removes replaced records, and then tombstones.
func (s *stage) compact(t *testing.T) {
	for range 2 {
		s.Clock().Advance(t, 48*time.Hour)
		// A log is only compacted if it has new records.
		s.Produce(t, "_schemas", kbrokertest.NewRecord{Key: []byte(`{"keytype":"NOOP"}`), Value: []byte("{}")})
		s.CompactTopic(t, "_schemas")
	}
	for _, r := range s.FindRecords(t, kbrokertest.RecordFilter{Topic: "_schemas"}) {
		if r.Value == nil {
			t.Errorf("the tombstone of %s is left", r.Key)
		}
	}
}

var (
	names = strings.NewReplacer("$v1", quoted(v1), "$v2", quoted(v2), "$v3", quoted(v3), "$other", quoted(other),
		"$outer", quoted(outer), "$whole", quoted(whole))
	request = regexp.MustCompile(`^([A-Z]+) (\S+) +(\{.*?\})? *(\d\d\d)(?: (.*))?$`)
	texts   = regexp.MustCompile("`.*?`")
)

// do executes a line of a script.
func (s *stage) do(t *testing.T, line string) {
	line = names.Replace(texts.ReplaceAllStringFunc(line, func(s string) string { return quoted(s[1 : len(s)-1]) }))
	words := strings.SplitN(line, " ", 3)
	switch m := request.FindStringSubmatch(line); {
	case m != nil:
		status, _ := strconv.Atoi(m[4])
		if got := s.send(t, m[1], m[2], m[3]); !got.is(status, m[5]) {
			t.Errorf("%s\ngot %d %s", line, got.status, got.body)
		}
	case words[0] == "record":
		record := kbrokertest.NewRecord{Key: []byte(words[1])}
		if words[2] != "null" {
			record.Value = []byte(words[2])
		}
		s.Produce(t, "_schemas", record)
	case words[0] == "last":
		r := s.FindRecords(t, kbrokertest.RecordFilter{Topic: "_schemas", From: "-1"})[0]
		if string(r.Key) != words[1] || string(r.Value) != strings.TrimSuffix(words[2], "null") {
			t.Errorf("%s\ngot %s %s", line, r.Key, r.Value)
		}
	case line == "no topic":
		if slices.ContainsFunc(s.Topics(t), func(i kbrokertest.TopicInfo) bool { return i.Name == "_schemas" }) {
			t.Error("there is a topic")
		}
	case line == "compact":
		s.compact(t)
	case line == "restart":
		s.restart(t)
	default:
		t.Fatalf("no line of a script: %s", line)
	}
}
