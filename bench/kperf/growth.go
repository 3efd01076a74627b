package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// growth measures the broker's CPU cost per operation with n connections, partitions, consumers and so on. A cost that
// grows with n indicates a scalability problem.
func growth(args []string) (any, error) {
	fs, brokers, pid := measurementFlags("growth")
	what := fs.String("of", "", "dimension to scale: "+strings.Join(slices.Sorted(maps.Keys(growths)), ", "))
	n := fs.Int("n", 10, "size of that dimension")
	fs.BoolVar(&overTLS, "tls", false, "connect with TLS, without verifying the certificate")
	fs.StringVar(&metricsAddress, "http", "", "the broker's HTTP address, for -of scrape")
	fs.Parse(args)
	g, ok := growths[*what]
	if !ok || len(*pid) != 1 || *n < 1 {
		return nil, errors.New("-of, -n and exactly one -pid are required")
	}
	load, err := g.prepare(strings.Split(*brokers, ",")[0], *n)
	if err != nil {
		return nil, err
	}
	if load.end != nil {
		defer load.end()
	}
	time.Sleep(growthRest) // let background work from the setup finish
	before, written, startedAt := cpuTime((*pid)[0]), writtenBytes((*pid)[0]), time.Now()
	if err := load.run(); err != nil {
		return nil, err
	}
	used := cpuTime((*pid)[0]) - before
	return map[string]any{"cmd": "growth", "of": *what, "n": *n, "unit": "us of CPU per " + g.unit,
		"cost":    float64(used.Nanoseconds()) / 1000 / float64(load.operations),
		"written": (writtenBytes((*pid)[0]) - written) / int64(load.operations),
		"seconds": time.Since(startedAt).Seconds(), "rss_mb": pid.usage().rssMB}, nil
}

// growthRest is how long the broker is left idle before the measurement.
const growthRest = time.Second

// growths lists the dimensions that can be scaled.
var growths = map[string]struct {
	unit    string // the unit of work
	prepare func(addr string, n int) (growthLoad, error)
}{
	"connections":  {"1 KB batch", manyConnections},
	"partitions":   {"1 KB batch", manyPartitions},
	"consumers":    {"MB", manyConsumers},
	"groups":       {"commit", manyGroups},
	"members":      {"member", growingGroup},
	"topics":       {"new topic", manyTopics},
	"records-lz4":  {"KB", recompressed("lz4")},
	"records-zstd": {"KB", recompressed("zstd")},

	"segments-committed":   {"fetch", manySegments(readCommitted)},
	"segments-uncommitted": {"fetch", manySegments(readUncommitted)},
	"aborts":               {"fetch", manyAborts},
	"rolls":                {"roll", rollingLog},
	"session":              {"record", largeSession},
	"delete-records":       {"partition", manyDeletions},
	"creation":             {"partition", firstCreation},
	"recreation":           {"partition", recreation},
	"configured-topics":    {"new topic", manyConfiguredTopics},
	"deleted-topics":       {"topic", topicsBesideGroups},
	"scrape":               {"group", scrapedGroups},
}

// growthLoad is a prepared workload.
type growthLoad struct {
	operations int // number of operations
	run        func() error
	end        func() // nil if there is nothing to clean up
}

// parallel runs f on several workers concurrently, dividing the numbers below n among them.
func parallel(workers, n int, f func(worker int, numbers []int) error) error {
	var all errgroup.Group
	for w := range min(workers, n) {
		var numbers []int
		for i := w; i < n; i += min(workers, n) {
			numbers = append(numbers, i)
		}
		all.Go(func() error { return f(w, numbers) })
	}
	return all.Wait()
}

// dialMany opens n connections with small buffers, and sends an ApiVersions request on each.
func dialMany(addr string, n int) (conns []*conn, end func(), err error) {
	conns = make([]*conn, n)
	end = func() {
		for _, c := range conns {
			if c != nil {
				c.Close()
			}
		}
	}
	err = parallel(8, n, func(_ int, numbers []int) error {
		for _, i := range numbers {
			c, err := dialWith(addr, 4<<10)
			if err != nil {
				return fmt.Errorf("connection %d: %w", i, err)
			}
			conns[i] = c
			if err := requestVersions(c); err != nil {
				return fmt.Errorf("connection %d: %w", i, err)
			}
		}
		return nil
	})
	if err != nil {
		end()
		return nil, nil, err
	}
	return conns, end, nil
}
