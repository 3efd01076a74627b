package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// This file measures how a consumer of the tier affects the producers of another topic.
//
// In production, the object store and that consumer run on other machines. Here they are threads of this process, and
// would compete with the broker and the producer for the cores. They therefore run under SCHED_IDLE, and get only the
// CPU time that the other two leave unused. The broker does all of its own work at normal priority. The read rate
// during the measurement is reported too, because a starved consumer would prove nothing.

const (
	// latencySeconds is the duration of one measurement, at 1,000 records per second.
	latencySeconds = "4"
	// coldReadMiB is how much the consumer reads before it starts over. It is several times the broker's cache.
	coldReadMiB = 1024
)

// backgroundLoad runs repeatedly during a measurement, and returns how much it has read.
type backgroundLoad func() (mib float64, err error)

// measureProducers adds the p99 of produce acknowledgements to result: without load, with a consumer of the tier, and
// with four GETs that bypass the broker. The loads alternate, and each figure is the median of the rounds.
func (r *tieredRun) measureProducers(result map[string]any, rounds int) error {
	if rounds == 0 {
		return nil
	}
	p99, rate, err := r.producerLatency(r.coldRead)
	if err != nil {
		return err
	}
	result["ack_p99_with_cold_reader_at_equal_priority_ms"], result["cold_reader_at_equal_priority_mb_per_s"] = p99, rate

	runtime.LockOSThread() // the producer is started from this thread, and inherits its priority
	if err := idleOtherThreads(); err != nil {
		return err
	}
	samples := map[string][]float64{}
	for range rounds {
		for _, load := range []struct {
			latencyKey, rateKey string
			run                 backgroundLoad
		}{
			{"ack_p99_ms", "", func() (float64, error) { time.Sleep(100 * time.Millisecond); return 0, nil }},
			{"ack_p99_with_cold_reader_ms", "cold_reader_mb_per_s", r.coldRead},
			{"ack_p99_with_four_gets_ms", "", func() (float64, error) { return r.store.parallelGets(r.endpoint) }},
		} {
			if p99, rate, err = r.producerLatency(load.run); err != nil {
				return err
			}
			samples[load.latencyKey] = append(samples[load.latencyKey], p99)
			if load.rateKey != "" {
				samples[load.rateKey] = append(samples[load.rateKey], rate)
			}
		}
	}
	medians := map[string]float64{}
	for key, values := range samples {
		medians[key] = slices.Sorted(slices.Values(values))[rounds/2]
		result[key] = medians[key]
	}
	result["ack_p99_ratio"], result["rounds"] = medians["ack_p99_with_cold_reader_ms"]/medians["ack_p99_ms"], samples
	// Moving the same bytes over loopback delays producers even without the broker, so this ratio is the broker's share.
	result["ack_p99_ratio_to_four_gets"] = medians["ack_p99_with_cold_reader_ms"] / medians["ack_p99_with_four_gets_ms"]
	return nil
}

// coldRead reads the tiered topic from its start, up to coldReadMiB.
func (r *tieredRun) coldRead() (float64, error) {
	var counts fetchCounts
	err := fetchAll(r.topic, r.topic.partitions[0], fetchOptions{maxBytes: 1 << 20, totalBytes: coldReadMiB << 20},
		&counts)
	return float64(counts.bytes.Load()) / (1 << 20), err
}

// producerLatency returns the p99 of acknowledgements while a load runs, and the load's rate in MiB per second.
func (r *tieredRun) producerLatency(load backgroundLoad) (p99Millis, rate float64, err error) {
	var done atomic.Bool
	var background errgroup.Group
	total, began := 0.0, time.Now()
	background.Go(func() error {
		for !done.Load() {
			mib, err := load()
			if err != nil {
				return err
			}
			total += mib
		}
		return nil
	})
	// The producer is a separate process, so that the load's goroutines and garbage don't add to its latency.
	out, err := exec.CommandContext(context.Background(), os.Args[0], "latency", "-brokers", r.address, "-seconds",
		latencySeconds).Output()
	done.Store(true)
	var figures struct {
		P99 float64 `json:"ack_p99_ms"`
	}
	err = errors.Join(err, background.Wait(), json.Unmarshal(out, &figures))
	return figures.P99, total / time.Since(began).Seconds(), err
}

// idleOtherThreads moves all threads of this process except the caller's to SCHED_IDLE. New threads inherit the policy,
// because the Go runtime never creates one from a locked thread.
func idleOtherThreads() error {
	self, err := os.Readlink("/proc/thread-self")
	if err != nil {
		return err
	}
	for done := []string{filepath.Base(self)}; ; {
		threads, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return err
		}
		i := slices.IndexFunc(threads, func(t os.DirEntry) bool { return !slices.Contains(done, t.Name()) })
		if i < 0 {
			return nil
		}
		id := threads[i].Name()
		chrt := exec.CommandContext(context.Background(), "chrt", "--idle", "-p", "0", id)
		if out, err := chrt.CombinedOutput(); err != nil {
			return fmt.Errorf("chrt: %w: %s", err, out)
		}
		done = append(done, id)
	}
}
