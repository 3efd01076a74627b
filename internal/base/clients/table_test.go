package clients

import (
	"crypto/rand"
	"fmt"
	"net/netip"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

var noon = time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)

// conn is a connection that was last read at a time.
type conn struct {
	Link
	read time.Time
}

func (c *conn) LastRead() time.Time { return c.read }

func keyOf(principal, clientID string) Key {
	return Key{Principal: principal, ClientID: clientID, Host: netip.MustParseAddr("10.0.0.7")}
}

func connect(table *Table, principal, clientID string) *conn {
	c := &conn{read: noon}
	table.Attach(&c.Link, keyOf(principal, clientID), c)
	return c
}

// A topic's ID is its name.
func idOf(topic string) (id [16]byte) {
	copy(id[:], topic)
	return id
}

func nameOf(id [16]byte) string { return strings.TrimRight(string(id[:]), "\x00") }

func (c *conn) produce(topic string, bytes int64) {
	tally := c.Producing()
	tally.Add(idOf(topic), bytes)
	tally.Flush()
}

func listAt(table *Table, after time.Duration) []Client {
	l := table.List(noon.Add(after), nameOf)
	l.sort()
	return l.Clients
}

func TestTable_has_one_row_for_the_connections_of_a_client(t *testing.T) {
	var table Table
	first, second := connect(&table, "User:shop", "till"), connect(&table, "User:shop", "till")
	first.SetSoftware("librdkafka", "2.3.0")
	second.SetSoftware("librdkafka", "1.4.2")
	second.read = noon.Add(time.Second)
	tally := first.Producing()
	for _, topic := range []string{"orders", "orders", "notes", "orders"} {
		tally.Add(idOf(topic), 100)
	}
	tally.Flush()
	tally = second.Fetching()
	tally.Add(idOf("notes"), 7)
	tally.Flush()
	first.Throttled(900)
	second.Throttled(30)

	want := Client{Principal: "User:shop", ClientID: "till", Host: "10.0.0.7", Connections: 2, LastSeen: second.read,
		Software: []Software{{"librdkafka", "1.4.2"}, {"librdkafka", "2.3.0"}}, Bytes: Bytes{400, 7}, ThrottleMillis: 900,
		Topics: []Topic{{"orders", Bytes{300, 0}}, {"notes", Bytes{100, 7}}}}
	expect.Equal(t, "the clients", listAt(&table, time.Second), []Client{want})

	table.Detach(&second.Link)
	want.Connections, want.Software = 1, want.Software[1:]
	expect.Equal(t, "after the old library has closed", listAt(&table, time.Second), []Client{want})

	table.Detach(&first.Link)
	first.produce("orders", 1) // like a response that is late
	want.Connections = 0
	expect.Equal(t, "after both have closed", listAt(&table, time.Second), []Client{want})
}

func TestTable_forgets_traffic_and_throttling_after_a_minute(t *testing.T) {
	var table Table
	c := connect(&table, "User:shop", "till")
	c.produce("orders", 1)
	c.Throttled(5)
	table.Advance(noon.Add(35 * time.Second))
	c.produce("orders", 10)
	for _, step := range []struct {
		after           time.Duration
		bytes, throttle int64
	}{{59 * time.Second, 11, 5}, {time.Minute, 10, 0}, {89 * time.Second, 10, 0}, {90 * time.Second, 0, 0}} {
		got := listAt(&table, step.after)[0]
		expect.Equal(t, fmt.Sprint("bytes and throttle time after ", step.after), []int64{got.Produced, got.ThrottleMillis},
			[]int64{step.bytes, step.throttle})
	}
	expect.Equal(t, "rows and pairs", table.Size(), 1)

	c.produce("orders", 100)
	expect.Equal(t, "bytes in a topic that had expired", listAt(&table, 91*time.Second)[0].Produced, 100)
	expect.Equal(t, "bytes after a year without a call", listAt(&table, 365*24*time.Hour)[0].Produced, 0)
}

func TestTable_keeps_an_unauthenticated_row_only_for_a_failure(t *testing.T) {
	var table Table
	table.Detach(&connect(&table, Unauthenticated, "probe").Link)
	wrong := connect(&table, Unauthenticated, "rdkafka")
	wrong.SetSoftware("librdkafka", "1.4.2")
	wrong.Failed(Failure{Time: noon, Login: "SASL_AUTHENTICATION_FAILED", Mechanism: "PLAIN"})
	table.Detach(&wrong.Link)
	for _, id := range []string{"rdkafka", "till"} {
		right := connect(&table, Unauthenticated, id)
		right.SetSoftware("librdkafka", "2.3.0")
		table.Attach(&right.Link, keyOf("User:shop", id), right)
	}

	var got []string
	for _, c := range listAt(&table, 0) {
		got = append(got, fmt.Sprint(c.Principal, " ", c.ClientID, " ", c.Software, " ", c.Connections))
	}
	expect.Equal(t, "the clients", got, []string{"unauthenticated rdkafka [librdkafka 1.4.2] 0",
		"User:shop rdkafka [librdkafka 2.3.0] 1", "User:shop till [librdkafka 2.3.0] 1"})
}

func TestTable_limits_departed_rows_and_failed_logins_separately(t *testing.T) {
	var table Table
	connect(&table, "User:shop", "stays")
	for _, principal := range []string{Unauthenticated, "User:shop", Unauthenticated} {
		for i := range 10_000 {
			c := connect(&table, principal, fmt.Sprint(i))
			c.Failed(Failure{Time: noon, Login: TLSHandshakeFailed})
			c.produce("orders", 1)
			table.Detach(&c.Link)
		}
	}

	counts := map[string]int{}
	for _, c := range listAt(&table, 0) {
		counts[c.Principal]++
		if c.ClientID != "stays" && c.ClientID < "9100" {
			t.Fatalf("the old row %s has stayed", c.ClientID)
		}
	}
	expect.Equal(t, "rows", counts, map[string]int{"User:shop": 901, Unauthenticated: 100})
	expect.Equal(t, "pairs", table.pairs.Load(), 1000)
}

func TestTable_truncates_a_clients_texts(t *testing.T) {
	var table Table
	long := strings.Repeat("x", 32_000)
	c := connect(&table, long, long)
	c.SetSoftware(long, long)
	c.Failed(Failure{Resource: long})
	got := listAt(&table, 0)[0]
	for _, text := range []string{got.Principal, got.ClientID, got.Software[0].Name, got.Software[0].Version,
		got.LastFailure.Resource} {
		expect.Equal(t, "the length of a text", len(text), maxTextBytes)
	}
}

func liveHeap() uint64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.HeapAlloc
}

func TestTable_of_10000_clients_with_random_IDs_stays_within_its_limits(t *testing.T) {
	const connections, topics, maxHeapBytes = 10_000, 20, 24 << 20
	before := liveHeap()
	var table Table
	var last *conn
	for range connections {
		last = connect(&table, "User:shop", rand.Text())
		for i := range topics {
			last.produce(fmt.Sprint("topic-", i), 1)
		}
	}
	used := int64(liveHeap() - before)
	t.Logf("the table takes %d KiB", used>>10)
	if used > maxHeapBytes {
		t.Errorf("the table takes %d bytes, want at most %d", used, maxHeapBytes)
	}
	expect.Equal(t, "rows and pairs", table.Size(), connections+maxPairs)
	for _, c := range listAt(&table, 0) {
		expect.RequireEqual(t, "a client's total, whether or not it has pairs", c.Produced, topics)
	}

	table.Advance(noon.Add(time.Minute))
	last.produce("orders", 1)
	expect.Equal(t, "topics once the pairs have expired", listAt(&table, time.Minute)[0].Topics,
		[]Topic{{"orders", Bytes{Produced: 1}}})
}

func TestTable_loses_no_bytes_of_concurrent_connections(t *testing.T) {
	var table Table
	var running sync.WaitGroup
	for i := range 8 {
		running.Go(func() {
			for range 200 {
				c := connect(&table, "User:shop", "till")
				c.produce(fmt.Sprint("topic-", i%3), 1)
				table.List(noon, nameOf)
				table.Detach(&c.Link)
			}
		})
	}
	running.Wait()
	expect.Equal(t, "bytes", listAt(&table, 0)[0].Produced, 1600)
}

func TestTally_allocates_nothing_for_known_topics(t *testing.T) {
	var table Table
	c := connect(&table, "User:shop", "till")
	expect.Equal(t, "allocations", testing.AllocsPerRun(100, func() {
		c.produce("orders", 1)
		c.produce("notes", 1)
	}), 0)
}
