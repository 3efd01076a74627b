package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	scaleTopicPartitions = 1000 // partitions per topic
	scaleLimit           = 10 * time.Minute
)

// scale measures a broker with many partitions: the cost per partition, and the startup time after a clean shutdown and
// after a kill -9 with recently written data. It starts the command three times; the command must preserve its data.
func scale(args []string) (any, error) {
	fs := flag.NewFlagSet("scale", flag.ExitOnError)
	brokers := fs.String("brokers", "127.0.0.1:9092", "address on which the started broker listens")
	partitions := fs.Int("partitions", 5000, "partitions, each with one record")
	unclean := fs.Int("kill-mb", 1024, "megabytes written to one topic before the kill -9; 0 skips this step")
	settle := fs.Duration("settle", 2*time.Second, "idle time before memory is read")
	fs.Parse(args)
	if fs.NArg() == 0 {
		return nil, fmt.Errorf("no command given after --")
	}
	ctx, cancel := context.WithTimeout(context.Background(), scaleLimit)
	defer cancel()
	b := &child{args: fs.Args(), addr: strings.Split(*brokers, ",")[0]}
	defer b.end(syscall.SIGKILL)
	if _, err := b.start(); err != nil {
		return nil, err
	}
	time.Sleep(*settle)
	result := map[string]any{"cmd": "scale", "partitions": *partitions, "idle_rss_mb": b.usage().rssMB}

	t0 := time.Now()
	if err := b.fill(ctx, *partitions); err != nil {
		return nil, err
	}
	result["fill_s"] = time.Since(t0).Seconds()
	time.Sleep(*settle)
	result["filled_kb_per_partition"] = (b.usage().rssMB - result["idle_rss_mb"].(float64)) * 1024 / float64(*partitions)
	result["filled_files"] = b.files()

	t0 = time.Now()
	b.end(syscall.SIGTERM)
	result["stop_s"] = time.Since(t0).Seconds()
	ready, err := b.start()
	if err != nil {
		return nil, err
	}
	result["clean_ready_s"] = ready.Seconds()
	if err := b.listAll(ctx); err != nil {
		return nil, err
	}
	result["clean_all_open_s"] = time.Since(b.started).Seconds()
	result["clean_read_mb"] = b.readMB()
	time.Sleep(*settle)
	result["open_kb_per_partition"] = (b.usage().rssMB - result["idle_rss_mb"].(float64)) * 1024 / float64(*partitions)
	result["open_files"] = b.files()
	if *unclean == 0 {
		return result, nil
	}

	if err := b.write(ctx, *unclean); err != nil {
		return nil, err
	}
	b.end(syscall.SIGKILL)
	if ready, err = b.start(); err != nil {
		return nil, err
	}
	result["killed_ready_s"] = ready.Seconds()
	if err := b.listAll(ctx); err != nil {
		return nil, err
	}
	result["killed_all_open_s"] = time.Since(b.started).Seconds()
	result["killed_read_mb"] = b.readMB()
	return result, nil
}

// child is a broker process that scale starts and stops.
type child struct {
	args    []string
	addr    string
	cmd     *exec.Cmd
	started time.Time
}

// start starts the broker and returns the time until it responds.
func (b *child) start() (time.Duration, error) {
	b.cmd = exec.Command(b.args[0], b.args[1:]...)
	b.cmd.Stdout, b.cmd.Stderr = os.Stderr, os.Stderr
	b.cmd.SysProcAttr = ownProcessGroup()
	b.started = time.Now()
	if err := b.cmd.Start(); err != nil {
		return 0, err
	}
	for limit := b.started.Add(90 * time.Second); time.Now().Before(limit); time.Sleep(time.Millisecond) {
		if k, err := dial(b.addr); err == nil {
			err = requestVersions(k)
			k.Close()
			if err == nil {
				return time.Since(b.started), nil
			}
		}
	}
	return 0, fmt.Errorf("%s did not respond within 90s", b.addr)
}

func (b *child) end(sig syscall.Signal) {
	if b.cmd == nil {
		return
	}
	_ = sendSignal(-b.cmd.Process.Pid, sig)
	_ = b.cmd.Wait()
	b.cmd = nil
}

func (b *child) usage() usage { return pids{b.cmd.Process.Pid}.usage() }

// files returns how many files the process has open.
func (b *child) files() int {
	entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", b.cmd.Process.Pid))
	if err != nil {
		return -1
	}
	return len(entries)
}

// readMB returns how many MB the process has read since it started, also from sockets.
func (b *child) readMB() float64 {
	var n int64
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", b.cmd.Process.Pid))
	if err == nil {
		_, err = fmt.Sscanf(string(text), "rchar: %d", &n)
	}
	if err != nil {
		return -1
	}
	return float64(n) / (1 << 20)
}

// fill creates the partitions and writes one record to each.
func (b *child) fill(ctx context.Context, partitions int) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.addr), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	var records []*kgo.Record
	for i := 0; len(records) < partitions; i++ {
		n := min(scaleTopicPartitions, partitions-len(records))
		topic := fmt.Sprintf("kperf-scale-%d", i)
		if _, err := adm.CreateTopic(ctx, int32(n), 1, nil, topic); err != nil {
			return err
		}
		for p := range n {
			records = append(records, &kgo.Record{Topic: topic, Partition: int32(p), Value: []byte("x")})
		}
	}
	return cl.ProduceSync(ctx, records...).FirstErr()
}

// listAll requests the end offset of each partition, which makes the broker open all logs.
func (b *child) listAll(ctx context.Context) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.addr))
	if err != nil {
		return err
	}
	defer cl.Close()
	ends, err := kadm.NewClient(cl).ListEndOffsets(ctx)
	if err != nil {
		return err
	}
	return ends.Error()
}

func (b *child) write(ctx context.Context, megabytes int) error {
	const topic = "kperf-scale-big"
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.addr), kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer cl.Close()
	if _, err := kadm.NewClient(cl).CreateTopic(ctx, 1, 1, nil, topic); err != nil {
		return err
	}
	value := make([]byte, 1024)
	var failed error
	for range megabytes << 10 {
		cl.Produce(ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				failed = err
			}
		})
	}
	if err := cl.Flush(ctx); err != nil {
		return err
	}
	return failed
}
