package prom

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// goMetrics lists the Go runtime metrics. Each is the sum of one or more runtime/metrics values.
var goMetrics = []struct {
	name, help string
	counter    bool
	sources    []string
}{
	{"go_gc_gogc_percent", "How much the heap may grow until the next garbage collection, in percent (GOGC).", false,
		[]string{"/gc/gogc:percent"}},
	{"go_gc_gomemlimit_bytes", "Memory that the Go runtime tries not to exceed (GOMEMLIMIT).", false,
		[]string{"/gc/gomemlimit:bytes"}},
	{"go_goroutines", "Number of goroutines.", false, []string{"/sched/goroutines:goroutines"}},
	{"go_memstats_alloc_bytes", "Bytes of heap objects that are in use.", false, []string{heapObjects}},
	{"go_memstats_alloc_bytes_total", "Bytes of heap objects allocated since startup.", true,
		[]string{"/gc/heap/allocs:bytes"}},
	{"go_memstats_buck_hash_sys_bytes", "Bytes used by the profiling hash table.", false,
		[]string{"/memory/classes/profiling/buckets:bytes"}},
	{"go_memstats_frees_total", "Heap objects freed since startup.", true,
		[]string{"/gc/heap/frees:objects", "/gc/heap/tiny/allocs:objects"}},
	{"go_memstats_gc_sys_bytes", "Memory used for garbage collection metadata.", false,
		[]string{"/memory/classes/metadata/other:bytes"}},
	{"go_memstats_heap_alloc_bytes", "Bytes of heap objects that are in use. Same as go_memstats_alloc_bytes.", false,
		[]string{heapObjects}},
	{"go_memstats_heap_idle_bytes", "Bytes in idle heap spans.", false, []string{heapReleased, heapFree}},
	{"go_memstats_heap_inuse_bytes", "Bytes in heap spans that are in use.", false, []string{heapObjects, heapUnused}},
	{"go_memstats_heap_objects", "Heap objects that are allocated.", false, []string{"/gc/heap/objects:objects"}},
	{"go_memstats_heap_released_bytes", "Memory of the heap that was released to the system.", false,
		[]string{heapReleased}},
	{"go_memstats_heap_sys_bytes", "Address space of the heap.", false,
		[]string{heapObjects, heapUnused, heapReleased, heapFree}},
	{"go_memstats_mallocs_total", "Heap objects allocated since startup.", true,
		[]string{"/gc/heap/allocs:objects", "/gc/heap/tiny/allocs:objects"}},
	{"go_memstats_mcache_inuse_bytes", "Memory of mcache structures that are in use.", false,
		[]string{"/memory/classes/metadata/mcache/inuse:bytes"}},
	{"go_memstats_mcache_sys_bytes", "Memory of mcache structures.", false,
		[]string{"/memory/classes/metadata/mcache/inuse:bytes", "/memory/classes/metadata/mcache/free:bytes"}},
	{"go_memstats_mspan_inuse_bytes", "Memory of mspan structures that are in use.", false,
		[]string{"/memory/classes/metadata/mspan/inuse:bytes"}},
	{"go_memstats_mspan_sys_bytes", "Memory of mspan structures.", false,
		[]string{"/memory/classes/metadata/mspan/inuse:bytes", "/memory/classes/metadata/mspan/free:bytes"}},
	{"go_memstats_next_gc_bytes", "Target heap size of the next garbage collection.", false,
		[]string{"/gc/heap/goal:bytes"}},
	{"go_memstats_other_sys_bytes", "Other memory of the runtime.", false,
		[]string{"/memory/classes/other:bytes"}},
	{"go_memstats_stack_inuse_bytes", "Memory of the goroutines' stacks.", false, []string{stacks}},
	{"go_memstats_stack_sys_bytes", "Memory of all stacks, including those of threads.", false,
		[]string{stacks, "/memory/classes/os-stacks:bytes"}},
	{"go_memstats_sys_bytes", "Memory that the Go runtime has obtained from the system.", false,
		[]string{"/memory/classes/total:bytes"}},
	{"go_sched_gomaxprocs_threads", "Threads that may run Go code at the same time (GOMAXPROCS).", false,
		[]string{"/sched/gomaxprocs:threads"}},
}

const (
	heapObjects  = "/memory/classes/heap/objects:bytes"
	heapUnused   = "/memory/classes/heap/unused:bytes"
	heapReleased = "/memory/classes/heap/released:bytes"
	heapFree     = "/memory/classes/heap/free:bytes"
	stacks       = "/memory/classes/heap/stacks:bytes"
)

// AddGo adds the metrics of Go's runtime. The names match those of Prometheus' client library.
func (p *Page) AddGo() {
	for _, g := range goMetrics {
		read := make([]metrics.Sample, len(g.sources))
		for i, source := range g.sources {
			read[i].Name = source
		}
		metrics.Read(read)
		sum := uint64(0)
		for _, s := range read {
			if s.Value.Kind() == metrics.KindUint64 {
				sum += s.Value.Uint64()
			}
		}
		add := p.Gauge
		if g.counter {
			add = p.Counter
		}
		add(New(g.name, g.help), float64(sum))
	}
	threads, _ := runtime.ThreadCreateProfile(nil)
	p.Gauge(New("go_threads", "Threads that were created."), float64(threads))
	p.Gauge(New("go_info", "The version of Go.", "version"), 1, runtime.Version())

	pauses := debug.GCStats{PauseQuantiles: make([]time.Duration, 5)}
	debug.ReadGCStats(&pauses)
	quantiles := make([]Bucket, len(pauses.PauseQuantiles))
	for i, q := range pauses.PauseQuantiles {
		quantiles[i] = Bucket{float64(i) / float64(len(quantiles)-1), q.Seconds()}
	}
	p.Summary(New("go_gc_duration_seconds", "Pause times of garbage collections."), quantiles,
		pauses.PauseTotal.Seconds(), uint64(pauses.NumGC))
	last := 0.0
	if pauses.NumGC > 0 {
		last = float64(pauses.LastGC.UnixNano()) / float64(time.Second)
	}
	p.Gauge(New("go_memstats_last_gc_time_seconds", "When the last garbage collection ended."), last)
}
