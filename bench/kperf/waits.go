package main

import (
	"context"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	waitsTopic = "kperf-waits"
	// waitsTimeout limits one case, including its preparation.
	waitsTimeout = 5 * time.Minute
	// waitsBackoff is the time between two attempts of a client.
	waitsBackoff = 20 * time.Millisecond
	// waitsSamples is how often a short wait is measured.
	waitsSamples = 3
)

// waitsRun is one case of waits.
type waitsRun struct {
	ctx        context.Context
	seeds      []string
	pids       pids
	topic      topic
	client     *kgo.Client
	admin      *kadm.Client
	delay      time.Duration
	switchFile string
	slowDir    string
	since      time.Time
	result     map[string]any

	// These describe the load of election and crashUnderLoad.
	lead        time.Duration
	recordBytes int
}

// waits measures how long clients wait for brokers that run under slow-syncs, as a multiple of the delay.
func waits(args []string) (any, error) {
	cases := map[string]func(*waitsRun) error{
		"burst":       (*waitsRun).burst,
		"commit":      (*waitsRun).commitBesideBurst,
		"saturated":   (*waitsRun).commitBesideLoad,
		"offsets":     (*waitsRun).offsetsBesideLoad,
		"recovery":    (*waitsRun).recovery,
		"failover":    (*waitsRun).failover,
		"directories": (*waitsRun).directories,
		"election":    (*waitsRun).election,
		"roll":        (*waitsRun).roll,
		"crash":       (*waitsRun).crashUnderLoad,
	}
	r := &waitsRun{result: map[string]any{"cmd": "waits"}}
	fs, brokers, pid := measurementFlags("waits")
	name := fs.String("case", "burst",
		"burst, commit, saturated, offsets, recovery, failover, directories, election, roll or crash")
	partitions := fs.Int("partitions", 0, "number of partitions; 0 if the topic "+waitsTopic+" exists")
	since := fs.Int64("since", 0, "for recovery: when the broker was started, in Unix milliseconds")
	fs.DurationVar(&r.delay, "delay", 50*time.Millisecond, "the -delay of slow-syncs")
	fs.StringVar(&r.switchFile, "while", "", "the -while of slow-syncs, which is created once the case is prepared")
	fs.StringVar(&r.slowDir, "under", "", "for directories: the -under of slow-syncs")
	fs.DurationVar(&r.lead, "lead", 2*time.Second, "for election and crash: how long the load runs before that event")
	fs.IntVar(&r.recordBytes, "size", 1, "for election and crash: the size of a record's value in bytes")
	fs.Parse(args)
	if cases[*name] == nil || len(*pid) == 0 || r.switchFile == "" {
		return nil, fmt.Errorf("case %q: a known -case, -pid and -while are required", *name)
	}

	ctx, cancel := context.WithTimeout(context.Background(), waitsTimeout)
	defer cancel()
	r.ctx = ctx
	r.seeds = strings.Split(*brokers, ",")
	r.pids = *pid
	r.since = time.UnixMilli(*since)

	var err error
	if r.topic, err = ensureTopic(r.seeds, waitsTopic, *partitions, len(r.pids)); err != nil {
		return nil, err
	}
	if r.client, err = r.newClient(); err != nil {
		return nil, err
	}
	defer r.client.Close()
	r.admin = kadm.NewClient(r.client)
	return r.result, cases[*name](r)
}

func (r *waitsRun) newClient(more ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(more, kgo.SeedBrokers(r.seeds...), kgo.DefaultProduceTopic(waitsTopic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(waitsBackoff),
		kgo.RequestTimeoutOverhead(time.Minute),
		kgo.RetryBackoffFn(func(int) time.Duration { return waitsBackoff }))...)
}

// slowDown creates each partition's files while that is quick, and then turns the delay on.
func (r *waitsRun) slowDown() error {
	if err := r.produceToAll(); err != nil {
		return err
	}
	return os.WriteFile(r.switchFile, nil, 0o600)
}

func (r *waitsRun) produceToAll() error { return r.produce(r.client, r.topic.partitions) }

// produce writes one record to each of the partitions, and waits for the acknowledgements.
func (r *waitsRun) produce(client *kgo.Client, partitions []partition) error {
	var records []*kgo.Record
	for _, p := range partitions {
		records = append(records, &kgo.Record{Partition: p.id, Value: []byte("x")})
	}
	return client.ProduceSync(r.ctx, records...).FirstErr()
}

// besideLoad calls f while a producer writes to all partitions with acks=1, faster than they can be synced.
func (r *waitsRun) besideLoad(f func() error) error {
	client, err := r.newClient(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	if err != nil {
		return err
	}
	var producer sync.WaitGroup
	defer producer.Wait()
	defer client.Close()
	failed := make(chan error, 1)
	producer.Go(func() {
		for ; ; time.Sleep(waitsBackoff) {
			if err := r.produce(client, r.topic.partitions); err != nil {
				failed <- err
				return
			}
		}
	})

	time.Sleep(time.Second)
	err = f()
	if len(failed) > 0 {
		return <-failed
	}
	return err
}

// measure reports the median duration of some calls of f.
func (r *waitsRun) measure(name string, calls int, f func() error) error {
	var took []time.Duration
	for range calls {
		began := time.Now()
		if err := f(); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	r.report(name, took[calls/2])
	return nil
}

func (r *waitsRun) report(name string, took time.Duration) {
	r.result[name+"_ms"] = took.Milliseconds()
	r.result[name+"_syncs"] = math.Round(10*float64(took)/float64(r.delay)) / 10
}
