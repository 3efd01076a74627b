// Package testkit provides helpers for tests that use a running broker: clients, ports, polling and log capture.
package testkit

import (
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/freeport"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Must returns v, and panics if there is an error.
func Must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// Failer is the subset of methods shared by testing.TB and rapid.T.
type Failer interface {
	Helper()
	Fatal(args ...any)
	Fatalf(format string, args ...any)
}

// Check fails the test if err is not nil.
func Check(t Failer, err error) {
	if err != nil {
		t.Helper()
		t.Fatal(err)
	}
}

// Within returns a context that is canceled after d, or when the test ends.
func Within(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// FreeAddr returns an unused local address.
func FreeAddr(t testing.TB) string {
	t.Helper()
	addr, err := freeport.Addr(t.Context(), "127.0.0.1")
	Check(t, err)
	return addr
}

// Listen listens on an unused local address until the test ends.
func Listen(t testing.TB) net.Listener {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	Check(t, err)
	t.Cleanup(func() { l.Close() })
	return l
}

// HeldAddr returns a local address that stays in use until the test ends.
func HeldAddr(t testing.TB) string { return Listen(t).Addr().String() }

// Dial returns a connection that is closed when the test ends.
func Dial(t testing.TB, addr string) net.Conn {
	t.Helper()
	c, err := (&net.Dialer{Timeout: time.Minute}).DialContext(t.Context(), "tcp", addr)
	Check(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// Client returns a client that is closed when the test ends.
func Client(t testing.TB, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(opts...)
	Check(t, err)
	t.Cleanup(cl.Close)
	return cl
}

// ClientOf is like Client, for a comma-separated list of bootstrap addresses.
func ClientOf(t testing.TB, addrs string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	return Client(t, append([]kgo.Opt{kgo.SeedBrokers(strings.Split(addrs, ",")...)}, opts...)...)
}

// ReadUpTo polls a client that consumes one topic until all partitions have reached their end offsets. If the topic has
// transactional data, the client must keep control records. fetchErrs are the fetch errors that occurred.
func ReadUpTo(t testing.TB, timeout time.Duration, cl *kgo.Client, ends map[int32]int64) (records []*kgo.Record,
	fetchErrs error) {
	t.Helper()
	left := maps.Clone(ends)
	maps.DeleteFunc(left, func(_ int32, end int64) bool { return end == 0 })
	for ctx := Within(t, timeout); len(left) > 0; {
		fetches := cl.PollFetches(ctx)
		fetchErrs = errors.Join(fetchErrs, fetches.Err())
		if ctx.Err() != nil {
			t.Fatalf("after %d records, these partitions have not reached their end offsets: %v: %v", len(records), left, fetchErrs)
		}
		for r := range fetches.RecordsAll() {
			records = append(records, r)
			if r.Offset+1 >= ends[r.Partition] {
				delete(left, r.Partition)
			}
		}
	}
	return records, fetchErrs
}

// ByPartition returns the offsets of one topic.
func ByPartition(listed kadm.ListedOffsets) map[int32]int64 {
	offsets := map[int32]int64{}
	listed.Each(func(o kadm.ListedOffset) { offsets[o.Partition] = o.Offset })
	return offsets
}

// HTTP sends a request on a new connection, and returns the status and the response body. body is JSON or empty.
func HTTP(t testing.TB, method, url, body string) (status int, response string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	Check(t, err)
	r.Header.Set("Content-Type", "application/json")
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
	Check(t, err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	Check(t, err)
	return resp.StatusCode, string(b)
}

// Output is a buffer that is safe for concurrent writes, for example of a broker's log.
type Output struct {
	mu   sync.Mutex
	text strings.Builder
}

func (o *Output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func (o *Output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}
