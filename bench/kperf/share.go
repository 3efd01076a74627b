package main

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

// shareLoad has the members of a share group read one partition and accept every record. Each member sends requests
// sequentially; each fetch acknowledges the records of the previous one. The members don't join through the group
// coordinator, so only record acquisition is measured.
func shareLoad(args []string) (any, error) {
	fs, brokers, pid := measurementFlags("share")
	name := fs.String("topic", "kperf-share", "topic; each run writes the records again")
	members := fs.Int("members", 10, "number of group members")
	perBatch := fs.Int("batch", 100, "records per batch")
	size := fs.Int("size", 100, "record value size in bytes")
	total := fs.Int("records", 100_000, "total number of records")
	maxRecords := fs.Int("max-records", 500, "maximum records per fetch")
	each := fs.Bool("each", false, "acknowledge each record in a request of its own")
	fs.Parse(args)
	if *perBatch < 1 || *total%*perBatch != 0 {
		return nil, fmt.Errorf("%d records can't be written in batches of %d", *total, *perBatch)
	}

	t, err := ensureTopic(strings.Split(*brokers, ","), *name, 1, 1)
	if err != nil {
		return nil, err
	}
	if err := produceOn(t, t.partitions[0], recordBatch(*perBatch, *size), *total / *perBatch, 5, -1); err != nil {
		return nil, err
	}
	group := "kperf-" + rand.Text()
	if err := beginShareGroup(t, group); err != nil {
		return nil, err
	}
	load := &shareReaders{t: t, group: group, maxRecords: int32(*maxRecords), each: *each}
	load.left.Store(int64(*total))
	before, start := pid.usage(), time.Now()
	var all errgroup.Group
	for range *members {
		all.Go(load.member)
	}
	if err := all.Wait(); err != nil {
		return nil, err
	}
	took, after := time.Since(start).Seconds(), pid.usage()
	return map[string]any{
		"cmd": "share", "records": *total, "seconds": took, "records_per_s": float64(*total) / took,
		"requests":                 load.requests.Load(),
		"broker_cpu_us_per_record": (after.cpuSeconds - before.cpuSeconds) / float64(*total) * 1e6,
		"broker_rss_mb":            after.rssMB,
	}, nil
}

// beginShareGroup initializes the group's start offset to the first record, as the group coordinator would.
func beginShareGroup(t topic, group string) error {
	c, err := dial(t.partitions[0].leader)
	if err != nil {
		return err
	}
	defer c.Close()
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.SetVersion(6)
	find.CoordinatorType = 2
	find.CoordinatorKeys = []string{fmt.Sprintf("%s:%s:0", group, base64.RawURLEncoding.EncodeToString(t.id[:]))}
	begin := kmsg.NewPtrInitializeShareGroupStateRequest()
	begin.GroupID = group
	begin.Topics = []kmsg.InitializeShareGroupStateRequestTopic{{TopicID: t.id,
		Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{{}}}}
	code := int16(0)
	for range 100 {
		// The first request creates __share_group_state.
		if err := roundTrip(c, find, kmsg.NewPtrFindCoordinatorResponse()); err != nil {
			return err
		}
		resp := kmsg.NewPtrInitializeShareGroupStateResponse()
		if err := roundTrip(c, begin, resp); err != nil {
			return err
		}
		code = resp.Topics[0].Partitions[0].ErrorCode
		if code == 0 {
			return nil
		}
		time.Sleep(100 * time.Millisecond)
	}
	return fmt.Errorf("failed to initialize the share group's state: %w", kerr.ErrorForCode(code))
}

// roundTrip sends a request of a flexible version and reads the response.
func roundTrip(c *conn, req kmsg.Request, resp kmsg.Response) error {
	if _, err := c.Write(c.encode(req)); err != nil {
		return err
	}
	body, err := c.readResponse(true)
	if err != nil {
		return err
	}
	resp.SetVersion(req.GetVersion())
	return resp.ReadFrom(body)
}

// shareReaders are the members of a share group.
type shareReaders struct {
	t              topic
	group          string
	maxRecords     int32
	each           bool
	left, requests atomic.Int64
}

func (s *shareReaders) member() error {
	c, err := dial(s.t.partitions[0].leader)
	if err != nil {
		return err
	}
	defer c.Close()
	id := rand.Text()
	req := kmsg.NewPtrShareFetchRequest()
	req.SetVersion(1)
	req.GroupID, req.MemberID = &s.group, &id
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = 100, 1, 50<<20
	req.MaxRecords, req.BatchSize = s.maxRecords, s.maxRecords
	rows := []kmsg.ShareFetchRequestTopicPartition{{}}
	req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: s.t.id, Partitions: rows}}
	resp := kmsg.NewPtrShareFetchResponse()
	for s.left.Load() > 0 {
		s.requests.Add(1)
		if err := roundTrip(c, req, resp); err != nil {
			return err
		}
		if resp.ErrorCode != 0 {
			return kerr.ErrorForCode(resp.ErrorCode)
		}
		req.ShareSessionEpoch++
		acks := rows[0].AcknowledgementBatches[:0]
		for i := range resp.Topics {
			for _, p := range resp.Topics[i].Partitions {
				if err := errors.Join(kerr.ErrorForCode(p.ErrorCode), kerr.ErrorForCode(p.AcknowledgeErrorCode)); err != nil {
					return err
				}
				for _, a := range p.AcquiredRecords {
					s.left.Add(a.FirstOffset - a.LastOffset - 1)
					acks = append(acks, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{FirstOffset: a.FirstOffset,
						LastOffset: a.LastOffset, AcknowledgeTypes: []int8{1}})
				}
			}
		}
		if s.each {
			if err := s.acknowledgeEach(c, id, &req.ShareSessionEpoch, acks); err != nil {
				return err
			}
			acks = acks[:0]
		}
		rows[0].AcknowledgementBatches = acks
	}
	return nil
}

// acknowledgeEach accepts each record in a separate request.
func (s *shareReaders) acknowledgeEach(c *conn, member string, epoch *int32,
	acks []kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch) error {
	req := kmsg.NewPtrShareAcknowledgeRequest()
	req.SetVersion(1)
	req.GroupID, req.MemberID = &s.group, &member
	one := []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{{AcknowledgeTypes: []int8{1}}}
	req.Topics = []kmsg.ShareAcknowledgeRequestTopic{{TopicID: s.t.id,
		Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{AcknowledgementBatches: one}}}}
	resp := kmsg.NewPtrShareAcknowledgeResponse()
	for _, a := range acks {
		for o := a.FirstOffset; o <= a.LastOffset; o++ {
			one[0].FirstOffset, one[0].LastOffset, req.ShareSessionEpoch = o, o, *epoch
			s.requests.Add(1)
			if err := roundTrip(c, req, resp); err != nil {
				return err
			}
			if code := max(resp.ErrorCode, resp.Topics[0].Partitions[0].ErrorCode); code != 0 {
				return kerr.ErrorForCode(code)
			}
			*epoch++
		}
	}
	return nil
}
