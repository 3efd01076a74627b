package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// startGroup starts a group at the topic's end, and waits until it is stable. Its members run until ctx is done.
func (s *steadyLoad) startGroup(ctx context.Context, running *sync.WaitGroup, members int) error {
	if members == 0 {
		return nil
	}
	admin := kadm.NewClient(s.producers[0])
	group := fmt.Sprint("kperf-steady-", time.Now().UnixNano())
	if err := pollUntil(ctx, "the group has its offsets", func() bool {
		ends, err := admin.ListEndOffsets(ctx, s.topic)
		return err == nil && ends.Error() == nil && admin.CommitAllOffsets(ctx, group, ends.Offsets()) == nil
	}); err != nil {
		return err
	}

	for range members {
		member, err := kgo.NewClient(kgo.SeedBrokers(s.seeds...), kgo.ConsumeTopics(s.topic), kgo.ConsumerGroup(group),
			kgo.Balancers(kgo.RangeBalancer()), kgo.HeartbeatInterval(time.Second))
		if err != nil {
			return err
		}
		running.Go(func() {
			defer member.Close()
			for ctx.Err() == nil {
				member.PollFetches(ctx).EachRecord(func(r *kgo.Record) { s.consumed.add(r.Key) })
			}
		})
	}
	return pollUntil(ctx, "the group is stable", func() bool {
		described, err := admin.DescribeGroups(ctx, group)
		return err == nil && described[group].State == "Stable" && len(described[group].Members) == members
	})
}

// startKcats starts consumers without fetch sessions, and waits until they are at the end of all partitions. They run
// until ctx is done.
func (s *steadyLoad) startKcats(ctx context.Context, running *sync.WaitGroup, n, partitions int) error {
	var atEnd atomic.Int64
	for range n {
		kcat := exec.CommandContext(ctx, "kcat", "-b", s.seeds[0], "-C", "-t", s.topic, "-o", "end", "-u", "-f", "%k\n")
		keys, err := kcat.StdoutPipe()
		if err != nil {
			return err
		}
		messages, err := kcat.StderrPipe()
		if err != nil {
			return err
		}
		if err := kcat.Start(); err != nil {
			return err
		}

		running.Go(func() {
			for lines := bufio.NewScanner(messages); lines.Scan(); {
				if bytes.Contains(lines.Bytes(), []byte("Reached end of topic")) {
					atEnd.Add(1)
				}
			}
		})
		running.Go(func() {
			for lines := bufio.NewScanner(keys); lines.Scan(); {
				s.consumed.add(lines.Bytes())
			}
			s.fail(fmt.Errorf("kcat has exited: %w", kcat.Wait()))
		})
	}
	return pollUntil(ctx, "kcat is at the end", func() bool { return atEnd.Load() >= int64(n*partitions) })
}
