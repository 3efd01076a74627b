package handlers

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
)

// moving implements MoveReplica by returning the partition's error from errs.
type moving struct {
	errs  []error
	asked []string
}

func (*moving) RecordReplicaFetch(int32) {}

func (m *moving) MoveReplica(topic string, partition int32, dir string) error {
	m.asked = append(m.asked, fmt.Sprint(topic, "-", partition, " ", dir))
	return m.errs[partition]
}

func TestAlterReplicaLogDirs_ADM_01_each_error_of_a_move_has_its_code(t *testing.T) {
	b := startAdmin(t)
	m := &moving{}
	b.h.Replicas = m
	want := []*kerr.Error{
		nil, kerr.LogDirNotFound, kerr.KafkaStorageError, kerr.InvalidTopicException, kerr.UnknownTopicOrPartition,
		kerr.ReplicaNotAvailable, kerr.ReplicaNotAvailable, kerr.InvalidReplicaAssignment,
	}
	m.errs = []error{
		nil, fmt.Errorf("%w: x", dirs.ErrDirNotFound), fmt.Errorf("%w: %w", storage.ErrStorage, dirs.ErrDirOffline),
		dirs.ErrDirNameTooLong,
		replica.ErrUnknownTopicOrPartition, replica.ErrNotLeader, storage.ErrClosed, dirs.ErrDirCordoned,
	}
	for v := int16(1); v <= 2; v++ {
		m.asked = nil
		req := kmsg.NewPtrAlterReplicaLogDirsRequest()
		all := []int32{0, 1, 2, 3, 4, 5, 6, 7}
		req.Dirs = []kmsg.AlterReplicaLogDirsRequestDir{
			{Dir: "/a", Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "t", Partitions: all}, {Topic: "none"}}},
			{Dir: "/b", Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "t", Partitions: []int32{0}}}},
		}
		resp := ask[*kmsg.AlterReplicaLogDirsResponse](b, v, req)

		what := fmt.Sprintf("AlterReplicaLogDirs v%d", v)
		expect.RequireEqual(t, what+": topics", len(resp.Topics), 1)
		expect.RequireEqual(t, what+": partitions", len(resp.Topics[0].Partitions), len(want))
		for i, row := range resp.Topics[0].Partitions {
			expect.Equal(t, what+": partition index", row.Partition, int32(i))
			expect.ErrorCode(t, fmt.Sprintf("%s with the error %v", what, m.errs[i]), row.ErrorCode, want[i])
		}
		// The last directory of a partition applies.
		slices.Sort(m.asked)
		expect.RequireEqual(t, what+": moves", m.asked,
			[]string{"t-0 /b", "t-1 /a", "t-2 /a", "t-3 /a", "t-4 /a", "t-5 /a", "t-6 /a", "t-7 /a"})
	}
}

func TestDescribeLogDirs_ADM_01_ADM_02_LOG_16_shows_future_replicas_and_cordoned_and_failed_directories(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	b.h.LogDirs = func() []LogDir {
		return []LogDir{
			{Path: "/data", TotalBytes: 1000, FreeBytes: 500},
			{Path: "/b", TotalBytes: 2000, FreeBytes: 700, Cordoned: true,
				Futures: []FutureReplica{{"t", 0, 77, 5}, {"other", 3, 1, 2}}},
			{Path: "/c", TotalBytes: 1, FreeBytes: 1, Err: fmt.Errorf("%w: %w", storage.ErrStorage, errors.New("disk gone"))},
		}
	}
	for v := int16(1); v <= 5; v++ {
		for _, all := range []bool{true, false} {
			req := kmsg.NewPtrDescribeLogDirsRequest()
			if !all {
				req.Topics = []kmsg.DescribeLogDirsRequestTopic{{Topic: "t", Partitions: []int32{0}}}
			}
			resp := ask[*kmsg.DescribeLogDirsResponse](b, v, req)
			what := fmt.Sprintf("DescribeLogDirs v%d, all topics %t", v, all)
			expect.ErrorCode(t, what, resp.ErrorCode, nil)

			current := resp.Dirs[0]
			expect.ErrorCode(t, what+": /data", current.ErrorCode, nil)
			expect.Equal(t, what+": /data is cordoned", current.IsCordoned, false)
			expect.RequireEqual(t, what+": topics in /data", len(current.Topics), 1)
			expect.Equal(t, what+": the replica in /data is a future one", current.Topics[0].Partitions[0].IsFuture, false)

			target := resp.Dirs[1]
			expect.Equal(t, what+": /b is cordoned", target.IsCordoned, v >= 5)
			wantTopics := 1
			if all {
				wantTopics = 2
			}
			expect.RequireEqual(t, what+": topics in /b", len(target.Topics), wantTopics)
			last := target.Topics[wantTopics-1]
			expect.Equal(t, what+": last topic in /b", last.Topic, "t")
			expect.Equal(t, what+": replica in /b", last.Partitions[0],
				kmsg.DescribeLogDirsResponseDirTopicPartition{Size: 77, OffsetLag: 5, IsFuture: true})

			wantFailed := kmsg.DescribeLogDirsResponseDir{Dir: "/c", ErrorCode: kerr.KafkaStorageError.Code, TotalBytes: -1,
				UsableBytes: -1}
			expect.Equal(t, what+": the failed directory", resp.Dirs[2], wantFailed, cmpopts.EquateEmpty())
		}
	}
}

func TestMetadata_META_16_LOG_16_replicas_in_a_failed_directory_are_offline(t *testing.T) {
	b := startAdmin(t)
	b.create(2, "t")
	failed := metadata.DirectoryFailed{BrokerID: 1, BrokerEpoch: b.node.Image().Broker(1).Epoch,
		Partitions: []storage.TopicPartition{{Topic: "t"}}}
	if _, err := b.node.Do(t.Context(), failed); err != nil {
		t.Fatal(err)
	}

	for v := int16(5); v <= 13; v++ {
		req := kmsg.NewPtrMetadataRequest()
		topic := kmsg.NewMetadataRequestTopic()
		topic.Topic = kmsg.StringPtr("t")
		req.Topics = append(req.Topics, topic)
		rows := ask[*kmsg.MetadataResponse](b, v, req).Topics[0].Partitions

		what := fmt.Sprintf("Metadata v%d, offline partition", v)
		expect.ErrorCode(t, what, rows[0].ErrorCode, kerr.LeaderNotAvailable)
		expect.Equal(t, what+": leader", rows[0].Leader, -1)
		expect.Equal(t, what+": replicas", rows[0].Replicas, []int32{1})
		expect.Equal(t, what+": ISR", rows[0].ISR, nil, cmpopts.EquateEmpty())
		expect.Equal(t, what+": offline replicas", rows[0].OfflineReplicas, []int32{1})

		what = fmt.Sprintf("Metadata v%d, online partition", v)
		expect.ErrorCode(t, what, rows[1].ErrorCode, nil)
		expect.Equal(t, what+": leader", rows[1].Leader, 1)
		expect.Equal(t, what+": ISR", rows[1].ISR, []int32{1})
		expect.Equal(t, what+": offline replicas", rows[1].OfflineReplicas, nil, cmpopts.EquateEmpty())
	}

	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	req.Topics, req.ResponsePartitionLimit = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: "t"}}, 10
	offline := ask[*kmsg.DescribeTopicPartitionsResponse](b, 0, req).Topics[0].Partitions[0]
	const what = "DescribeTopicPartitions, offline partition"
	expect.Equal(t, what+": leader", offline.LeaderID, -1)
	expect.Equal(t, what+": ISR", offline.ISR, nil, cmpopts.EquateEmpty())
	expect.Equal(t, what+": ELR", offline.EligibleLeaderReplicas, []int32{1})
	expect.Equal(t, what+": last known ELR", offline.LastKnownELR, []int32{1})
	expect.Equal(t, what+": offline replicas", offline.OfflineReplicas, []int32{1})
}
