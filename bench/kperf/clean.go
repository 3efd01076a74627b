package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// cleanLoad measures the cost of log compaction. It fills a topic that isn't compacted, enables compaction, and waits
// until the broker has finished and is idle. The broker should have a low log.cleaner.backoff.ms.
func cleanLoad(args []string) (any, error) {
	fs, brokers, pid := measurementFlags("clean")
	name := fs.String("topic", "kperf-clean", "topic, which must not exist")
	total := fs.Int("records", 10_000_000, "total number of records")
	size := fs.Int("size", 80, "record value size in bytes; the key and overhead add 20")
	live := fs.Int("live", 10, "percentage of records that survive compaction")
	segment := fs.Int("segment", 100<<20, "segment.bytes")
	codec := fs.String("codec", "none", "none, gzip, snappy, lz4 or zstd")
	rest := fs.Duration("rest", 4*time.Second, "how long the broker must be idle before compaction counts as done")
	fs.Parse(args)

	codecs := map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(),
		"snappy": kgo.SnappyCompression(),
		"lz4":    kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()}
	compression, ok := codecs[*codec]
	if !ok {
		return nil, fmt.Errorf("unknown codec %q", *codec)
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(*brokers, ",")...), kgo.ProducerBatchCompression(compression),
		kgo.RequiredAcks(kgo.LeaderAck()),
		kgo.DisableIdempotentWrite(), kgo.MaxBufferedRecords(100_000), kgo.ProducerBatchMaxBytes(16<<10),
		kgo.ProducerLinger(5*time.Millisecond),
		kgo.DefaultProduceTopic(*name))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Minute)
	defer cancel()
	set := func(s string) *string { return &s }
	if _, err := adm.CreateTopic(ctx, 1, 1, map[string]*string{
		"cleanup.policy": set("delete"), "segment.bytes": set(fmt.Sprint(*segment)),
		"min.cleanable.dirty.ratio": set("0.01"), "file.delete.delay.ms": set("1000"),
	}, *name); err != nil {
		return nil, err
	}
	if err := writeKeyed(ctx, cl, *total, *total/100**live, *size); err != nil {
		return nil, err
	}
	time.Sleep(*rest)
	before, err := logBytes(ctx, adm, *name)
	if err != nil {
		return nil, err
	}
	if before < 2*int64(*segment) {
		return nil,
			fmt.Errorf(
				"%d bytes were written: the active segment is never compacted, so write more, or make -segment "+
					"smaller", before)
	}
	startedAt, usage := time.Now(), pid.usage()
	responses, err := adm.AlterTopicConfigs(ctx,
		[]kadm.AlterConfig{{Op: kadm.SetConfig, Name: "cleanup.policy", Value: set("compact")}}, *name)
	if err != nil {
		return nil, err
	}
	for _, r := range responses {
		if r.Err != nil {
			return nil, r.Err
		}
	}
	// Compaction is done when the log has shrunk, and its size is stable while the broker is idle.
	after, peak := before, usage.rssMB
	done, used := startedAt, usage.cpuSeconds
	for at := startedAt; time.Since(done) < *rest || after > before*8/10; {
		time.Sleep(100 * time.Millisecond)
		u := pid.usage()
		peak = max(peak, u.rssMB)
		if u.cpuSeconds-used > 0.3*time.Since(at).Seconds() {
			done = time.Now()
		}
		used, at = u.cpuSeconds, time.Now()
		now, err := logBytes(ctx, adm, *name)
		if err != nil {
			return nil, err
		}
		if now != after {
			after, done = now, time.Now()
		}
	}
	cpu := pid.usage().cpuSeconds - usage.cpuSeconds
	return map[string]any{
		"cmd": "clean", "codec": *codec, "records": *total, "mb_before": float64(before) / (1 << 20),
		"mb_after": float64(after) / (1 << 20),
		"seconds":  done.Sub(startedAt).Seconds(), "broker_cpu_s": cpu, "broker_rss_before_mb": usage.rssMB,
		"broker_rss_peak_mb": peak,
	}, nil
}

// writeKeyed writes records with a fixed number of distinct keys, in a deterministic pseudo-random order.
func writeKeyed(ctx context.Context, cl *kgo.Client, total, keys, size int) error {
	rng := rand.New(rand.NewPCG(1, 2))
	value := make([]byte, size)
	failed := make(chan error, 1)
	for range total {
		cl.Produce(ctx, &kgo.Record{Key: fmt.Appendf(nil, "key-%08d", rng.IntN(keys)), Value: value},
			func(_ *kgo.Record, err error) {
				if err != nil {
					select {
					case failed <- err:
					default:
					}
				}
			})
		select {
		case err := <-failed:
			return err
		default:
		}
	}
	err := cl.Flush(ctx)
	select {
	case ferr := <-failed:
		return errors.Join(err, ferr)
	default:
		return err
	}
}

// logBytes returns the size of the topic's logs.
func logBytes(ctx context.Context, adm *kadm.Client, name string) (int64, error) {
	dirs, err := adm.DescribeAllLogDirs(ctx, kadm.TopicsSet{name: {0: {}}})
	if err != nil {
		return 0, err
	}
	total := int64(0)
	dirs.Each(func(d kadm.DescribedLogDir) { total += d.Size() })
	return total, nil
}
