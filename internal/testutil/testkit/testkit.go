// Package testkit has what the tests of many packages need around a running broker: clients, ports, waiting, logs.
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

// Failer is what testing.TB and rapid.T have in common.
type Failer interface {
	Helper()
	Fatal(args ...any)
	Fatalf(format string, args ...any)
}

// Check ends the test if there is an error.
func Check(t Failer, err error) {
	if err != nil {
		t.Helper()
		t.Fatal(err)
	}
}

// Within returns a context that ends after a time, or with the test.
func Within(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// pause waits between two looks at what a test waits for: the longer it has waited, the longer.
func pause(began time.Time) {
	time.Sleep(min(5*time.Millisecond+time.Since(began)/10, 250*time.Millisecond))
}

// Eventually repeats try until it has no error. It ends the test if that takes longer than patience.
func Eventually(t testing.TB, patience time.Duration, try func() error) {
	t.Helper()
	for began := time.Now(); ; pause(began) {
		if err := try(); err == nil {
			return
		} else if time.Since(began) > patience {
			t.Fatalf("after %s: %v", patience, err)
		}
	}
}

// Await is Eventually for a condition. what names it for the failure.
func Await(t testing.TB, patience time.Duration, what string, ok func() bool) {
	t.Helper()
	for began := time.Now(); !ok(); pause(began) {
		if time.Since(began) > patience {
			t.Fatalf("not within %s: %s", patience, what)
		}
	}
}

// FreeAddr returns an address on this machine where nothing listens.
func FreeAddr(t testing.TB) string {
	t.Helper()
	addr, err := freeport.Addr(t.Context(), "127.0.0.1")
	Check(t, err)
	return addr
}

// Listen listens at a free address on this machine until the test ends.
func Listen(t testing.TB) net.Listener {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	Check(t, err)
	t.Cleanup(func() { l.Close() })
	return l
}

// HeldAddr returns an address on this machine where something listens until the test ends.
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

// ClientOf is Client for the brokers at addrs, with commas between them.
func ClientOf(t testing.TB, addrs string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	return Client(t, append([]kgo.Opt{kgo.SeedBrokers(strings.Split(addrs, ",")...)}, opts...)...)
}

// ReadUpTo polls a client that consumes one topic until its partitions have reached their ends. Where transactions
// write, the client must keep control records. troubles are the errors of fetches on the way.
func ReadUpTo(t testing.TB, patience time.Duration, cl *kgo.Client, ends map[int32]int64) (records []*kgo.Record,
	troubles error) {
	t.Helper()
	left := maps.Clone(ends)
	maps.DeleteFunc(left, func(_ int32, end int64) bool { return end == 0 })
	for ctx := Within(t, patience); len(left) > 0; {
		fetches := cl.PollFetches(ctx)
		troubles = errors.Join(troubles, fetches.Err())
		if ctx.Err() != nil {
			t.Fatalf("after %d records, these partitions aren't at their ends: %v: %v", len(records), left, troubles)
		}
		for r := range fetches.RecordsAll() {
			records = append(records, r)
			if r.Offset+1 >= ends[r.Partition] {
				delete(left, r.Partition)
			}
		}
	}
	return records, troubles
}

// ByPartition returns the offsets of one topic.
func ByPartition(listed kadm.ListedOffsets) map[int32]int64 {
	offsets := map[int32]int64{}
	listed.Each(func(o kadm.ListedOffset) { offsets[o.Partition] = o.Offset })
	return offsets
}

// HTTP sends a request on a connection of its own, and returns the whole answer. body is JSON, or empty.
func HTTP(t testing.TB, method, url, body string) (status int, answer string) {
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

// Output collects what any goroutine writes, such as a broker's log.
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
