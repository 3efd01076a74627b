package sharing

import (
	"time"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/internal/share/sharecoord"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/internal/sim/server"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// startHandlers starts the handlers.
func (b *broker) startHandlers() {
	b.server = server.New(&b.w.World, b.Process, b, nil,
		&handlers.Handlers{NodeID: int32(b.id), Static: b.w.static, SharePartitions: b.shares,
			ShareCoordinator: sharecoord.Requests{Do: b.coordinator.Do}})
	b.server.Sees = b.sees
}

// Image implements server.Broker. It has the topic, and not its leaders.
func (b *broker) Image() *metadata.Image { return b.w.img }

// Decide implements server.Broker.
func (b *broker) Decide(metadata.Operation, func(any, error)) { panic("members change no metadata") }

// Partition implements server.Broker.
func (b *broker) Partition(tp storage.TopicPartition) (handlers.Partition, error) {
	return b.logs[tp.Partition], nil
}

// sees updates the expected state for a member's request, and again when the broker has decided on the response.
func (b *broker) sees(r *wire.Request) {
	switch req := r.Body.(type) {
	case *kmsg.ShareFetchRequest:
		b.seesFetch(r, keyOf(*req.GroupID, req.Topics[0].Partitions[0].Partition), req)
	case *kmsg.ShareAcknowledgeRequest:
		p := req.Topics[0].Partitions[0]
		a := p.AcknowledgementBatches[0]
		b.seesAcknowledgement(r, keyOf(*req.GroupID, p.Partition), *req.MemberID,
			share.Acknowledgement{First: a.FirstOffset, Last: a.LastOffset, Types: a.AcknowledgeTypes})
	case *kmsg.ReadShareGroupStateSummaryRequest:
		if interbroker.IsShareReload(req) {
			for _, topic := range req.Topics {
				b.seesReload(keyOf(req.GroupID, topic.Partitions[0].Partition))
			}
		}
	}
}

// seesReload ends the locks that this broker has granted. The network can delay a reload until members have records.
func (b *broker) seesReload(k partitionKey) {
	known := b.data[k.partition]
	b.w.Note("broker %d, epoch %d: %v is reloaded", b.id, known.epoch, k)
	for _, r := range b.w.truth[k].records {
		if known.leader == b.id && r.epoch == known.epoch {
			r.member = ""
		}
	}
}

func (b *broker) seesFetch(r *wire.Request, k partitionKey, req *kmsg.ShareFetchRequest) {
	w := b.w
	var next *events.Event
	// Check repeatedly whether records are available for the parked fetch. Records that have just arrived are acquired
	// within a few checks, unless the fetch was not woken.
	var look func(looks int)
	look = func(looks int) {
		p := b.shares.Loaded(*req.GroupID, k.shared())
		switch {
		case p == nil || b.logs[k.partition].Serving() != nil || p.Available(1, 1<<20) == 0:
		case looks < 5:
			next = b.Later(events.Millisecond, "look", func() { look(looks + 1) })
		default:
			w.Broken("Woken", "%v: %s waits, and there are records for it", k, *req.MemberID)
		}
	}
	next = b.Later(int64(req.MaxWaitMillis)*events.Millisecond/2, "look", func() { look(0) })
	b.server.OnCompletion(r, func(resp kmsg.Response) {
		w.Cancel(next)
		if resp == nil {
			return
		}
		epoch, now := b.data[k.partition].epoch, time.UnixMilli(b.Millis())
		for _, d := range deliveries(resp.(*kmsg.ShareFetchResponse)) {
			w.Note("broker %d, epoch %d: %v: %+v go to %s", b.id, epoch, k, d, *req.MemberID)
			w.truth[k].delivered(d, now, holding{*req.MemberID, w.conns[r.ClientID], epoch, now.Add(lockDuration)})
		}
	})
}

func (b *broker) seesAcknowledgement(r *wire.Request, k partitionKey, member string, a share.Acknowledgement) {
	t, epoch := b.w.truth[k], b.data[k.partition].epoch
	t.tried(a)
	b.server.OnCompletion(r, func(r kmsg.Response) {
		resp, _ := r.(*kmsg.ShareAcknowledgeResponse)
		stored := resp != nil && resp.ErrorCode == 0 && resp.Topics[0].Partitions[0].ErrorCode == 0
		b.w.Note("%s: broker %d, epoch %d: %v: %+v: stored %v", member, b.id, epoch, k, a, stored)
		t.acknowledged(a, member, epoch, stored)
	})
}
