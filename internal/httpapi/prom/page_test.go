package prom

import (
	"errors"
	"math"
	"runtime"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func written(t *testing.T, p *Page) string {
	t.Helper()
	var b strings.Builder
	testkit.Check(t, p.Write(&b))
	return b.String()
}

func TestPage_is_valid_exposition_format(t *testing.T) {
	var p Page
	size, users := New("size_bytes", "Size of a thing.", "topic", "partition"), New("users", "Users.")
	p.Gauge(users, 1e6)
	p.Gauge(size, 2.5, "orders", "1")
	p.Gauge(size, 7, "orders", "0")
	p.Gauge(size, 8, "orders", "0") // the same labels once more
	p.Gauge(size, math.NaN(), "a\"b\\c\nd", "0")
	p.Counter(New("seen_total", "Things that were seen."), math.Inf(1))
	p.Histogram(New("took_seconds", "Time.", "api"), []Bucket{{0.5, 2}, {1, 3}}, 4.25, 5, "Fetch")
	p.Summary(New("paused_seconds", "Pauses."), []Bucket{{0.5, 2}}, 3, 4)
	const want = `# HELP paused_seconds Pauses.
# TYPE paused_seconds summary
paused_seconds{quantile="0.5"} 2
paused_seconds_sum 3
paused_seconds_count 4
# HELP seen_total Things that were seen.
# TYPE seen_total counter
seen_total +Inf
# HELP size_bytes Size of a thing.
# TYPE size_bytes gauge
size_bytes{partition="0",topic="a\"b\\c\nd"} NaN
size_bytes{partition="0",topic="orders"} 7
size_bytes{partition="1",topic="orders"} 2.5
# HELP took_seconds Time.
# TYPE took_seconds histogram
took_seconds_bucket{api="Fetch",le="0.5"} 2
took_seconds_bucket{api="Fetch",le="1"} 3
took_seconds_bucket{api="Fetch",le="+Inf"} 5
took_seconds_sum{api="Fetch"} 4.25
took_seconds_count{api="Fetch"} 5
# HELP users Users.
# TYPE users gauge
users 1e+06
`
	if got := written(t, &p); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

type broken struct{}

func (broken) Write([]byte) (int, error) { return 0, errors.ErrUnsupported }

func TestPage_returns_write_errors(t *testing.T) {
	var p Page
	p.AddGo()
	expect.ErrorIs(t, "writing to a broken writer", p.Write(broken{}), errors.ErrUnsupported)
}

func TestPage_Go_and_process(t *testing.T) {
	runtime.GC()
	var p Page
	p.AddGo()
	p.AddProcess()
	samples := map[string]string{}
	for line := range strings.Lines(written(t, &p)) {
		if name, v, ok := strings.Cut(strings.TrimSpace(line), " "); ok && name != "#" {
			samples[name] = v
		}
	}
	wanted := []string{"go_gc_duration_seconds_sum", `go_gc_duration_seconds{quantile="0.25"}`, "go_gc_gogc_percent",
		`go_info{version="` + runtime.Version() + `"}`, "go_memstats_last_gc_time_seconds", "go_threads"}
	for _, g := range goMetrics {
		switch g.name {
		case "go_memstats_mcache_inuse_bytes", "go_memstats_heap_idle_bytes", "go_memstats_heap_released_bytes":
		default:
			wanted = append(wanted, g.name)
		}
	}
	if runtime.GOOS == "linux" {
		wanted = append(wanted, "process_cpu_seconds_total", "process_open_fds", "process_max_fds",
			"process_virtual_memory_bytes", "process_virtual_memory_max_bytes", "process_resident_memory_bytes",
			"process_start_time_seconds", "process_network_receive_bytes_total", "process_network_transmit_bytes_total")
	}
	for _, name := range wanted {
		if v, ok := samples[name]; !ok || strings.HasPrefix(name, "go_memstats") && v == "0" {
			t.Errorf("%s is %q", name, v)
		}
	}
}
