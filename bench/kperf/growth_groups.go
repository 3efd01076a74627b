package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file has the growth loads that work beside many groups.

// committers commit the offsets of a number of groups without members.
type committers struct {
	topic  topic
	groups int
	conns  []*conn
}

// newCommitters creates n groups, each with an offset in all partitions of one topic.
func newCommitters(addr string, n, partitions int) (*committers, error) {
	t, err := ensureTopic([]string{addr}, fmt.Sprint("kperf-groups-", partitions), partitions, 1)
	if err != nil {
		return nil, err
	}
	c := &committers{topic: t, groups: n}
	if c.conns, _, err = dialMany(addr, 4); err != nil {
		return nil, err
	}
	for limit := time.Now().Add(30 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		find := kmsg.NewPtrFindCoordinatorRequest() // the first request creates __consumer_offsets
		find.SetVersion(4)
		find.CoordinatorKeys = []string{"kperf-group-0"}
		if err = roundTrip(c.conns[0], find, kmsg.NewPtrFindCoordinatorResponse()); err == nil {
			err = c.commit(n)
		}
		if err == nil || time.Now().After(limit) {
			return c, err
		}
	}
}

// commit sends count requests, for the groups in turn.
func (c *committers) commit(count int) error {
	return parallel(len(c.conns), count, func(w int, numbers []int) error {
		for _, i := range numbers {
			if err := commitOne(c.conns[w], fmt.Sprintf("kperf-group-%d", i%c.groups), c.topic, int64(i)); err != nil {
				return err
			}
		}
		return nil
	})
}

// commitOne commits the same offset in all partitions of a topic.
func commitOne(c *conn, group string, t topic, offset int64) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.SetVersion(8)
	req.Group, req.Generation = group, -1
	rt := kmsg.NewOffsetCommitRequestTopic()
	rt.Topic = t.name
	for _, p := range t.partitions {
		rp := kmsg.NewOffsetCommitRequestTopicPartition()
		rp.Partition, rp.Offset = p.id, offset
		rt.Partitions = append(rt.Partitions, rp)
	}
	req.Topics = append(req.Topics, rt)
	resp := kmsg.NewPtrOffsetCommitResponse()
	if err := roundTrip(c, req, resp); err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// manyGroups commits offsets of n groups in turn.
func manyGroups(addr string, n int) (growthLoad, error) {
	const commits = 20_000
	c, err := newCommitters(addr, n, 1)
	return growthLoad{operations: commits, run: func() error { return c.commit(commits) }}, err
}

// topicsBesideGroups creates and deletes topics that none of n groups reads.
func topicsBesideGroups(addr string, n int) (growthLoad, error) {
	cl, err := clientOf([]string{addr})
	if err == nil {
		_, err = newCommitters(addr, n, 10)
	}
	admin, ctx := kadm.NewClient(cl), context.Background()
	return repeated(50, func(int) error {
		name := uniqueName("deleted")
		_, err := admin.CreateTopic(ctx, 1, 1, nil, name)
		if err == nil {
			_, err = admin.DeleteTopic(ctx, name)
		}
		return err
	}), err
}

// metricsAddress is the broker's HTTP address, from the flag -http.
var metricsAddress string

// scrapedGroups scrapes the metrics of n groups of ten partitions. Like Prometheus, it accepts gzip.
func scrapedGroups(addr string, n int) (growthLoad, error) {
	_, err := newCommitters(addr, n, 10)
	load := repeated(5, func(int) error {
		resp, err := http.Get("http://" + metricsAddress + "/metrics")
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("GET /metrics: %s", resp.Status)
		}
		_, err = io.Copy(io.Discard, resp.Body)
		return err
	})
	load.operations *= n
	return load, err
}
