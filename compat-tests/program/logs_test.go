package program

import (
	"encoding/json"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// badClients does typical things that broken clients do.
func badClients(t *testing.T, p *process) {
	t.Helper()
	for _, bytes := range []string{
		"GET / HTTP/1.1\r\n\r\n",                                   // no Kafka client
		"\xff\xff\xff\xff",                                         // a negative length
		"\x00\x00\x00\x08\x7f\xff\x00\x00\x00\x00\x00\x01",         // an API that doesn't exist
		"\x00\x00\x00\x0a\x00\x00\x00\x09\x00\x00\x00\x01\xff\xff", // a produce without a body
		"\x00\x00", // gone in the middle of a frame
	} {
		c := dial(t, p.addrs[0])
		if _, err := c.Write([]byte(bytes)); err != nil {
			t.Fatal(err)
		}
		if bytes == "\x00\x00" {
			c.Close()
			continue
		}
		if _, err := io.ReadAll(c); err != nil && !strings.Contains(err.Error(), "reset") {
			t.Errorf("reading after sending %q: got %v, want the connection closed", bytes, err)
		}
	}
	c := dial(t, p.addrs[0])
	bad := produceOf("t", 1, []byte("x"))
	records := bad.Topics[0].Partitions[0].Records
	records[len(records)-1] ^= 1
	if code := errorOf(c.ask(bad)); code != 2 {
		t.Errorf("a damaged batch got error %d", code)
	}
	if code := errorOf(c.ask(produceOf("none", 1, []byte("x")))); code != 3 {
		t.Errorf("an unknown topic got error %d", code)
	}
	r := c.ask(testkit.FetchRequest("t", 77)).(*kmsg.FetchResponse)
	if r.Topics[0].Partitions[0].ErrorCode != 1 {
		t.Errorf("an offset out of range got %+v", r.Topics[0].Partitions[0])
	}
	if _, err := kadm.NewClient(client(t, p.addrs[0])).CreateTopic(t.Context(), 1, 1, nil, "t"); err == nil {
		t.Error("a topic was made twice")
	}
}

func TestLogs_of_client_errors_only_closed_connections_are_above_debug(t *testing.T) {
	t.Parallel()
	// The client that disconnects by itself, and the requests that get an error code, have no line here.
	reasons := []string{"the client sent an HTTP request", "invalid request size: -1 bytes", "malformed request header",
		"malformed request header"}
	for _, level := range []string{"info", "debug"} {
		p := start(t, "--topic", "t:1", "--log-level", level)
		before := p.log.String()
		badClients(t, p)
		testkit.Await(t, patience, "a line for each closed connection", func() bool {
			return len(p.log.with(`msg="closing connection"`)) >= len(reasons)
		})
		var aboveDebug []string
		for line := range strings.Lines(strings.TrimPrefix(p.log.String(), before)) {
			if !strings.Contains(line, "level=DEBUG") {
				aboveDebug = append(aboveDebug, line)
			}
		}
		if len(aboveDebug) != len(reasons) {
			t.Fatalf("--log-level %s: %d lines above debug, want %d:\n%s", level, len(aboveDebug), len(reasons), p.log)
		}
		for i, line := range aboveDebug {
			if !strings.Contains(line, `level=WARN msg="closing connection"`) ||
				!strings.Contains(line, `reason="`+reasons[i]) {
				t.Errorf("--log-level %s: want a warning with the reason %q, got %s", level, reasons[i], line)
			}
		}
		if n := len(p.log.with("level=DEBUG")); (n > 0) != (level == "debug") {
			t.Errorf("--log-level %s: %d debug lines", level, n)
		}
	}
}

func TestLogs_JSON(t *testing.T) {
	t.Parallel()
	i := invocation{args: []string{"--listen", "127.0.0.1:0", "--http", "off", "--data-dir", "memory:", "--log-format",
		"json", "--topic", "t:1"}}
	p := i.launch(t)
	p.log.await(t, `"msg":"ready"`)
	p.stop(t)
	var messages []string
	for line := range strings.Lines(p.log.String()) {
		var entry struct {
			Time  time.Time
			Level string
			Msg   string
		}
		if err := json.Unmarshal([]byte(line), &entry); err != nil || entry.Time.IsZero() || entry.Level != "INFO" {
			t.Errorf("log line %q: want JSON with a time and level INFO (decoding error: %v)", line, err)
		}
		messages = append(messages, entry.Msg)
	}
	if got := strings.Join(messages, ", "); got != "topic created, ready, stopping, stopped" {
		t.Errorf("it said: %s", got)
	}
}
