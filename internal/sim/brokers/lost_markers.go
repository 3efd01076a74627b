package brokers

import (
	"context"
	"log/slog"
	"time"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// watchLostMarkers stands in for txncoord.LostMarkers.Run. After each election, the open transactions are in doubt,
// and none may be ended whose marker is still to come.
func (l *life) watchLostMarkers(logger *slog.Logger) {
	finder := &txncoord.Finder{NodeID: l.n.id, Local: l.coordinators.Service, Peers: awaitedPeers{l, l.newPeers()},
		CatchUp: l.catchUp,
		Leaders: func() (leaders []int32) {
			if topic := l.img.Topic(txncoord.StateTopic); topic != nil {
				for _, p := range topic.Partitions {
					leaders = append(leaders, p.Leader)
				}
			}
			return leaders
		}}
	lost := &txncoord.LostMarkers{Partitions: l.eachPartition, Find: finder.Find, Markers: l.coordinators.local,
		Logger: logger, NowMillis: l.now}
	if l.w.cfg.Faulty.TrustInherited {
		lost.Partitions = l.partitionsFoundInTransaction
	}

	var resolveLater func()
	resolveLater = func() {
		l.Later(l.Virtual(1000), "lost markers", func() {
			l.Go(func() {
				lost.Resolve(context.Background())
				resolveLater()
			})
		})
	}
	resolveLater()
}

// partitionsFoundInTransaction omits the partitions whose open transactions all began after this process recovered
// the log.
func (l *life) partitionsFoundInTransaction(yield func(*replica.Partition) bool) {
	for _, r := range l.sorted() {
		if r.log() != nil && len(r.log().TxnsBegunBefore(l.foundEnds[r.tp])) > 0 && !yield(r.p) {
			return
		}
	}
}

// awaitedPeers responds before Request returns. Its caller can then wait on a channel without blocking the simulation.
type awaitedPeers struct {
	l     *life
	peers interbroker.Requester
}

func (p awaitedPeers) Request(node int32, request kmsg.Request, done func(kmsg.Response, error)) {
	var response kmsg.Response
	err := errNoResponse
	p.l.Await(context.Background(), time.Minute, func(resume func()) {
		p.peers.Request(node, request, func(r kmsg.Response, e error) {
			response, err = r, e
			resume()
		})
	})
	done(response, err)
}
