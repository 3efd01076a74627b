package handlers

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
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

func TestAlterReplicaLogDirs_ADM_01_codes(t *testing.T) {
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
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != len(want) {
			t.Fatalf("%+v", resp)
		}
		for i, row := range resp.Topics[0].Partitions {
			code := int16(0)
			if want[i] != nil {
				code = want[i].Code
			}
			if row.Partition != int32(i) || row.ErrorCode != code {
				t.Errorf("v%d: %v gave %d, want %d", v, m.errs[i], row.ErrorCode, code)
			}
		}
		if !slices.Contains(m.asked, "t-0 /b") || slices.Contains(m.asked, "t-0 /a") || len(m.asked) != len(want) {
			t.Fatalf("asked for %q: the last directory counts", m.asked)
		}
	}
}

func TestDescribeLogDirs_ADM_01_ADM_02_LOG_16_several(t *testing.T) {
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
			a, moving, failed := resp.Dirs[0], resp.Dirs[1], resp.Dirs[2]
			if resp.ErrorCode != 0 || a.ErrorCode != 0 || len(a.Topics) != 1 || a.Topics[0].Partitions[0].IsFuture {
				t.Errorf("v%d: %+v", v, a)
			}
			row := moving.Topics[len(moving.Topics)-1]
			if p := row.Partitions[0]; row.Topic != "t" || p.Size != 77 || p.OffsetLag != 5 || !p.IsFuture ||
				len(moving.Topics) == 2 != all {
				t.Errorf("v%d: %+v", v, moving)
			}
			if moving.IsCordoned != (v >= 5) || a.IsCordoned {
				t.Errorf("v%d: cordoned %v", v, moving.IsCordoned)
			}
			if failed.Dir != "/c" || failed.ErrorCode != kerr.KafkaStorageError.Code || len(failed.Topics) != 0 ||
				failed.TotalBytes != -1 || failed.UsableBytes != -1 {
				t.Errorf("v%d: %+v", v, failed)
			}
		}
	}
}

func TestMetadata_META_16_LOG_16_offline_replicas(t *testing.T) {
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
		gone, fine := rows[0], rows[1]
		if gone.ErrorCode != kerr.LeaderNotAvailable.Code || gone.Leader != -1 || len(gone.ISR) != 0 ||
			!slices.Equal(gone.Replicas, []int32{1}) || !slices.Equal(gone.OfflineReplicas, []int32{1}) {
			t.Errorf("v%d: %+v", v, gone)
		}
		if fine.ErrorCode != 0 || fine.Leader != 1 || !slices.Equal(fine.ISR, []int32{1}) || len(fine.OfflineReplicas) != 0 {
			t.Errorf("v%d: %+v", v, fine)
		}
	}
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	req.Topics, req.ResponsePartitionLimit = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: "t"}}, 10
	gone := ask[*kmsg.DescribeTopicPartitionsResponse](b, 0, req).Topics[0].Partitions[0]
	if gone.LeaderID != -1 || len(gone.ISR) != 0 || !slices.Equal(gone.EligibleLeaderReplicas, []int32{1}) ||
		!slices.Equal(gone.LastKnownELR, []int32{1}) || !slices.Equal(gone.OfflineReplicas, []int32{1}) {
		t.Errorf("%+v", gone)
	}
}
