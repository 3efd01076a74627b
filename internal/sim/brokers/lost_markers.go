package brokers

import (
	"context"
	"log/slog"
	"time"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// watchLostMarkers stands in for txncoord.LostMarkers.Run. After each restart, the open transactions are in doubt, and
// none may be ended whose marker is still to come.
func (l *life) watchLostMarkers(logger *slog.Logger) {
	finder := &txncoord.Finder{NodeID: l.n.id, Local: l.coordinators.Service, Peers: awaitedPeers{l, l.newPeers()},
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
