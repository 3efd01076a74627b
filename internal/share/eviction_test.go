package share

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// slowStates is a share coordinator whose writes take a second.
type slowStates struct{}

func (slowStates) Read(_ *kmsg.ReadShareGroupStateRequest, done func(*kmsg.ReadShareGroupStateResponse)) {
	done(&kmsg.ReadShareGroupStateResponse{Topics: []kmsg.ReadShareGroupStateResponseTopic{{
		Partitions: []kmsg.ReadShareGroupStateResponseTopicPartition{{}}}}})
}

func (slowStates) Write(_ *kmsg.WriteShareGroupStateRequest, done func(*kmsg.WriteShareGroupStateResponse)) {
	time.AfterFunc(time.Second, func() {
		done(&kmsg.WriteShareGroupStateResponse{Topics: []kmsg.WriteShareGroupStateResponseTopic{{
			Partitions: []kmsg.WriteShareGroupStateResponseTopicPartition{{}}}}})
	})
}

// unreadLog is a log that nobody reads.
type unreadLog struct{ Log }

func (unreadLog) LeaderEpoch() int32      { return 0 }
func (unreadLog) Watch(replica.Watcher)   {}
func (unreadLog) Unwatch(replica.Watcher) {}

// closableConn is a connection with one session.
type closableConn struct{ close func() }

func (c *closableConn) OnClose(f func()) func() {
	c.close = f
	return func() {}
}

// Two members acknowledge concurrently, and one write contains both acknowledgements. The group's last session closes
// in the meantime.
func TestService_evicts_a_group_without_sessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := &Settings{Rules: Rules{LockDuration: time.Minute, DeliveryLimit: 5, MaxInFlight: 100}}
		s := NewService(slowStates{}, nil, func(string) *Settings { return settings }, 1)
		key, conn := Key{}, &closableConn{}
		if err := s.Open("g", "m", []Key{key}, conn); err != nil {
			t.Fatal(err)
		}
		p := s.Partition("g", key, unreadLog{})
		p.state.acquire(Acquisition{Member: "m", Rules: &settings.Rules, MaxRecords: 1, BatchSize: 1,
			Batches: []Batch{{First: 0, Last: 0}}})
		p.Acknowledge("m", []Acknowledgement{{Types: []int8{Accept}}}, func(*kerr.Error) {})
		p.save() // the other member's write, which finds nothing left to write
		conn.close()
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if s.Loaded("g", key) != nil || len(s.groups) > 0 {
			t.Error("the group is still there")
		}
	})
}
