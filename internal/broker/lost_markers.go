package broker

import "github.com/kbroker/kbroker/internal/txncoord"

// startLostMarkers starts to end the transactions whose markers are lost.
func (s *state) startLostMarkers() {
	finder := &txncoord.Finder{NodeID: s.broker.cfg.NodeID, Local: s.transactions, Peers: s.queries,
		CatchUp: s.node.CatchUp, Leaders: s.transactionCoordinators}
	lost := &txncoord.LostMarkers{Partitions: s.node.Partitions, Find: finder.Find, Markers: s.local,
		Logger: s.broker.loggers.Logger("txncoord"), NowMillis: s.broker.options.Clock.ElapsedMillis}
	ctx := s.handlers.Context
	s.running.Go(func() error {
		lost.Run(ctx, s.node.SetTxnWaits)
		return nil
	})
}

// transactionCoordinators implements txncoord.Finder.Leaders.
func (s *state) transactionCoordinators() (leaders []int32) {
	if topic := s.node.Image().Topic(txncoord.StateTopic); topic != nil {
		for _, p := range topic.Partitions {
			leaders = append(leaders, p.Leader)
		}
	}
	return leaders
}
