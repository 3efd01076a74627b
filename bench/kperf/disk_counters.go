package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
)

// diskCounters names the sources of the counts of disk operations. An empty source is skipped.
type diskCounters struct {
	metricsURL string
	// statFile counts the operations of all processes on a block device.
	statFile string
}

// read returns the counts so far, by name.
func (d diskCounters) read(ctx context.Context) (counts map[string]float64, err error) {
	counts = map[string]float64{}
	if d.metricsURL != "" {
		if counts["syncs"], err = completedSyncs(ctx, d.metricsURL); err != nil {
			return nil, fmt.Errorf("reading the number of syncs from %s: %w", d.metricsURL, err)
		}
	}
	if d.statFile != "" {
		if counts["disk_writes"], err = completedWrites(d.statFile); err != nil {
			return nil, fmt.Errorf("reading the number of disk writes: %w", err)
		}
	}
	return counts, nil
}

func completedSyncs(ctx context.Context, metricsURL string) (syncs float64, err error) {
	const metric = "kbroker_disk_sync_duration_seconds_count"
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, metricsURL, nil)
	if err != nil {
		return 0, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	metrics, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err
	}

	_, value, found := strings.Cut(string(metrics), "\n"+metric+" ")
	if !found {
		return 0, fmt.Errorf("the response has no %s", metric)
	}
	_, err = fmt.Sscan(value, &syncs)
	return syncs, err
}

// completedWrites returns the write requests that a block device has completed, after the kernel has merged them. The
// kernel counts each request to flush the disk's cache as a write too, so those are subtracted.
func completedWrites(statFile string) (float64, error) {
	const writesField, flushesField = 4, 15
	stat, err := os.ReadFile(statFile)
	if err != nil {
		return 0, err
	}
	fields := strings.Fields(string(stat))
	if len(fields) <= flushesField {
		return 0, fmt.Errorf("%s isn't the stat file of a block device", statFile)
	}
	writes, writesErr := strconv.ParseFloat(fields[writesField], 64)
	flushes, flushesErr := strconv.ParseFloat(fields[flushesField], 64)
	return writes - flushes, errors.Join(writesErr, flushesErr)
}
