package main

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

const (
	tieredTopic = "kperf-tiered"
	// tieredSegmentMiB is the segment size. The topic is filled one segment at a time, so it needs little local space.
	tieredSegmentMiB = 128
)

// tieredRun is a kbroker with a tiered topic on a slowS3.
type tieredRun struct {
	address  string
	broker   pids
	store    *slowS3
	endpoint string
	admin    *kadm.Client
	topic    topic
	// writtenMiB is how much the topic has.
	writtenMiB int
}

// tiered starts kbroker with a slow object store, fills a tiered topic to each size, and reads it from the start.
func tiered(args []string) (any, error) {
	fs, brokers, _ := measurementFlags("tiered")
	dir := fs.String("dir", "", "empty directory for the broker's data and the objects")
	sizes := fs.String("mib", "1024,10240", "sizes of the topic in MiB, ascending")
	delay := fs.Duration("delay", 100*time.Millisecond, "added to each request to the store")
	rounds := fs.Int("rounds", 3, "how often the producers' latency is measured under each load; 0 skips it")
	fs.Parse(args)
	if fs.NArg() != 1 || *dir == "" {
		return nil, errors.New("pass -dir and the path of kbroker")
	}
	r := &tieredRun{address: *brokers, store: &slowS3{dir: filepath.Join(*dir, "objects"), delay: *delay}}
	if err := os.Mkdir(r.store.dir, 0o700); err != nil {
		return nil, err
	}
	server := httptest.NewServer(r.store)
	defer server.Close()
	r.endpoint = server.URL

	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Minute)
	defer cancel()
	broker := exec.CommandContext(ctx, fs.Arg(0), "--listen", r.address, "--http", "off", "--log-level", "warn",
		"--data-dir", filepath.Join(*dir, "data"), "--tiered-storage", "s3://bench/tier",
		"--set", "remote.log.manager.task.interval.ms=200", "--set", "log.retention.check.interval.ms=200",
		"--set", "log.segment.delete.delay.ms=0")
	broker.Env = []string{"AWS_ENDPOINT_URL=" + r.endpoint, "AWS_ACCESS_KEY_ID=key", "AWS_SECRET_ACCESS_KEY=secret",
		"AWS_EC2_METADATA_DISABLED=true"}
	broker.Stderr = os.Stderr
	if err := broker.Start(); err != nil {
		return nil, err
	}
	defer func() { cancel(); _ = broker.Wait() }() // its error is that it was killed
	r.broker = pids{broker.Process.Pid}
	if err := r.createTopic(ctx); err != nil {
		return nil, err
	}
	defer r.admin.Close()

	var reads []map[string]any
	for size := range strings.SplitSeq(*sizes, ",") {
		mib, err := strconv.Atoi(size)
		if err != nil {
			return nil, fmt.Errorf("-mib: %w", err)
		}
		if err := r.fill(ctx, mib); err != nil {
			return nil, err
		}
		read, err := r.measureRead()
		if err != nil {
			return nil, err
		}
		// The worst case is an upload while the cache is full, as it is after the read.
		stopSampling := r.sampleRSS()
		err = r.fill(ctx, r.writtenMiB+tieredSegmentMiB)
		read["broker_rss_peak_uploading_mb"] = stopSampling()
		if err != nil {
			return nil, err
		}
		reads = append(reads, read)
	}
	result := map[string]any{"cmd": "tiered", "delay_ms": delay.Milliseconds(), "reads": reads,
		"puts_per_gib": float64(r.store.puts.Load()) / (float64(r.writtenMiB) / 1024)}
	return result, r.measureProducers(result, *rounds)
}

func (r *tieredRun) createTopic(ctx context.Context) error {
	for tries := 0; ; tries++ {
		c, err := dial(r.address)
		if err == nil {
			c.Close()
			break
		} else if tries == 500 {
			return fmt.Errorf("the broker didn't start: %w", err)
		}
		time.Sleep(20 * time.Millisecond)
	}
	cl, err := clientOf([]string{r.address})
	if err != nil {
		return err
	}
	r.admin = kadm.NewClient(cl)
	if _, err = r.admin.CreateTopic(ctx, 1, 1, map[string]*string{"remote.storage.enable": new("true"),
		"local.retention.bytes": new("0"), "segment.bytes": new(strconv.Itoa(tieredSegmentMiB << 20))},
		tieredTopic); err != nil {
		return err
	}
	r.topic, err = ensureTopic([]string{r.address}, tieredTopic, 0, 0)
	return err
}

// fill writes until mib are in the tier and no longer on the disk.
func (r *tieredRun) fill(ctx context.Context, mib int) error {
	batch := recordBatch(100, 1000)
	perSegment := tieredSegmentMiB << 20 / len(batch)
	for ; r.writtenMiB < mib; r.writtenMiB += tieredSegmentMiB {
		requests := perSegment
		if r.writtenMiB == 0 {
			requests++ // the active segment always has one batch
		}
		if err := produceOn(r.topic, r.topic.partitions[0], batch, requests, 5, -1); err != nil {
			return err
		}
		// One closed segment may wait, so that uploads continue while the next one is written.
		if err := r.awaitLocalBytes(ctx, tieredSegmentMiB<<20+len(batch)); err != nil {
			return err
		}
	}
	return r.awaitLocalBytes(ctx, len(batch))
}

// awaitLocalBytes waits until the topic has at most limit bytes on the broker's disk.
func (r *tieredRun) awaitLocalBytes(ctx context.Context, limit int) error {
	for {
		if local, err := logBytes(ctx, r.admin, tieredTopic); err != nil || local <= int64(limit) {
			return err
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// read fetches the topic from its start: to its end, or with this many requests.
func (r *tieredRun) read(requests int) (mib float64, took time.Duration, err error) {
	var counts fetchCounts
	began := time.Now()
	err = fetchAll(r.topic, r.topic.partitions[0], fetchOptions{maxBytes: 1 << 20, requests: requests}, &counts)
	return float64(counts.bytes.Load()) / (1 << 20), time.Since(began), err
}

// sampleRSS samples the broker's resident memory until stop is called, which returns the maximum.
func (r *tieredRun) sampleRSS() (stop func() (peakMB float64)) {
	peak := make(chan float64)
	go func() {
		for most := 0.0; ; {
			most = max(most, r.broker.usage().rssMB)
			select {
			case peak <- most:
				return
			case <-time.After(20 * time.Millisecond):
			}
		}
	}()
	return func() float64 { return <-peak }
}

// measureRead needs a topic that is larger than the broker's cache, so that its start isn't cached.
func (r *tieredRun) measureRead() (map[string]any, error) {
	baseline, err := r.store.parallelGets(r.endpoint)
	if err != nil {
		return nil, err
	}
	gets, before := r.store.gets.Load(), r.broker.usage()
	stopSampling := r.sampleRSS()
	firstMiB, first, firstErr := r.read(1)
	mib, took, err := r.read(0)
	peakMB := stopSampling()
	if firstMiB == 0 {
		err = errors.Join(err, errors.New("the first fetch had no records"))
	}
	rate := mib / (first + took).Seconds()
	return map[string]any{"tier_mib": r.writtenMiB, "first_record_ms": first.Milliseconds(), "mb_per_s": rate,
		"four_gets_mb_per_s": baseline, "ratio": rate / baseline, "broker_rss_peak_mb": peakMB,
		"gets_per_gib":        float64(r.store.gets.Load()-gets) / (mib / 1024),
		"broker_cpu_s_per_gb": (r.broker.usage().cpuSeconds - before.cpuSeconds) / (mib / 1024),
	}, errors.Join(firstErr, err)
}
