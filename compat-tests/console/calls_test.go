package console

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// patience is the timeout for anything on a loaded machine.
const patience = 60 * time.Second

type object = map[string]any

// caller calls a broker over HTTP, as the page does.
type caller struct {
	t    *testing.T
	base string
}

func callerOf(t *testing.T, b *proc.Broker) caller { return caller{t, "http://" + b.HTTP} }

// as returns an authenticated caller. All passwords are "secret".
func (c caller) as(user string) caller {
	return caller{c.t, strings.Replace(c.base, "//", "//"+user+":secret@", 1)}
}

// try makes a call such as "GET topics?q=a". Paths without a leading slash are under /ui/api. headers are pairs.
func (c caller) try(call string, body any, headers ...string) (int, []byte) {
	c.t.Helper()
	method, path, _ := strings.Cut(call, " ")
	if path[0] != '/' {
		path = "/ui/api/" + path
	}
	var sent []byte
	if body != nil {
		sent, _ = json.Marshal(body)
	}
	r, err := http.NewRequestWithContext(c.t.Context(), method, c.base+path, bytes.NewReader(sent))
	check(c.t, err)
	r.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	answer, err := http.DefaultClient.Do(r)
	check(c.t, err)
	defer answer.Body.Close()
	got, err := io.ReadAll(answer.Body)
	check(c.t, err)
	return answer.StatusCode, got
}

// must makes a call that must succeed.
func (c caller) must(call string, body any) []byte {
	c.t.Helper()
	status, got := c.try(call, body)
	if status >= 300 {
		c.t.Fatalf("%s: got HTTP %d %.500s, want success", call, status, got)
	}
	return got
}

// await repeats a call until its response contains all of these texts.
func (c caller) await(call string, body any, texts ...string) []byte {
	c.t.Helper()
	var got []byte
	testkit.Eventually(c.t, patience, func() error {
		_, got = c.try(call, body)
		for _, text := range texts {
			if !bytes.Contains(got, []byte(text)) {
				return fmt.Errorf("%s has no %q: %.1500s", call, text, got)
			}
		}
		return nil
	})
	return got
}

// refused makes a call that must fail with this status and text.
func (c caller) refused(call string, body any, status int, text string) {
	c.t.Helper()
	if is, got := c.try(call, body); is != status || !bytes.Contains(got, []byte(text)) {
		c.t.Errorf("%s: %d %.300s, want %d with %q", call, is, got, status, text)
	}
}

func decode[T any](t *testing.T, document []byte) (v T) {
	t.Helper()
	check(t, json.Unmarshal(document, &v))
	return v
}

type datum struct{ Form, Text, Problem string }

type recordRow struct {
	Partition   int32
	Offset      int64
	Key, Value  datum
	Transaction string
}

// search goes through all pages of a search.
func (c caller) search(query string) (rows []recordRow) {
	c.t.Helper()
	for body := (object{}); ; {
		found := decode[struct {
			Rows []recordRow
			Rest json.RawMessage
			Left int
		}](c.t, c.must("POST records/search?"+query, body))
		if rows = append(rows, found.Rows...); found.Left == 0 {
			return rows
		}
		body = object{"rest": found.Rest}
	}
}

// values returns the values that a search finds, with the states of their transactions.
func (c caller) values(query string) string {
	c.t.Helper()
	var all []string
	for _, r := range c.search(query) {
		all = append(all, strings.TrimSuffix(fmt.Sprintf("%s:%s", r.Value.Text, r.Transaction), ":"))
	}
	return strings.Join(all, " ")
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func client(t *testing.T, addr string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(strings.Split(addr, ",")...),
		kgo.MetadataMinAge(50 * time.Millisecond), kgo.ProducerLinger(0), kgo.WithContext(t.Context())}, opts...)...)
	check(t, err)
	t.Cleanup(cl.Close)
	return cl
}

func produce(t *testing.T, cl *kgo.Client, records ...*kgo.Record) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	check(t, cl.ProduceSync(ctx, records...).FirstErr())
}

// inPartitions lets records choose their partitions.
func inPartitions() kgo.Opt { return kgo.RecordPartitioner(kgo.ManualPartitioner()) }
