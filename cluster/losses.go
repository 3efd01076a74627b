package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/scrub"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage"
)

// changeLosses implements scrub.Config.ChangeLosses.
func (n *Node) changeLosses(ctx context.Context, r scrub.Replica, change scrub.LossChange) error {
	start, _, err := r.LogRange()
	if err != nil {
		return err
	}
	op := metadata.ChangeLosses{TopicID: r.TopicID(), Partition: r.Name().Partition}
	for _, loss := range change.Remove {
		op.Remove = append(op.Remove, metadata.Loss{Loss: loss})
	}
	hasTransactions := n.Image().Topic(metadata.TransactionStateTopic) != nil
	for _, loss := range change.Add {
		op.Add = append(op.Add, metadata.Loss{Loss: loss, MayLackMarkers: hasTransactions && loss.Start > start})
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	_, err = n.Do(ctx, op)
	if rejection, ok := errors.AsType[*metadata.APIError](err); ok && errors.Is(rejection.Kafka, kerr.UnsupportedVersion) {
		return fmt.Errorf("the controller: %w", scrub.ErrUnsupported)
	}
	return err
}

func (n *Node) stopsOnLoss() bool {
	return n.layers(n.Image(), "").Bool(config.Broker, config.StopOnDataLoss)
}

// spaceFor implements scrub.Config.Space.
func (n *Node) spaceFor(l *storage.Log) (limits []scrub.Space) {
	if total, free := n.cfg.FS.Usage(l.Dir()); total > 0 && free >= 0 {
		limits = append(limits, scrub.Space{Capacity: total, Free: free})
	}
	if limit := n.DiskLimit(); limit > 0 {
		limits = append(limits, scrub.Space{Capacity: limit, Free: limit - n.disk.estimate()})
	}
	return limits
}
