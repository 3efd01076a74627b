package clusterlink

import (
	"context"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// state returns the link's state in this broker's latest metadata.
func (l *link) state() metadata.LinkState { return l.Node.Image().LinkState(l.Name) }

// change stores some transitions of the link's state.
func (l *link) change(ctx context.Context, changes ...metadata.LinkChange) error {
	return l.changeLink(ctx, l.Name, metadata.JoinChanges(changes...))
}

func (s *Service) changeLink(ctx context.Context, name string, c metadata.LinkChange) error {
	ops, err := c.Operations(s.Node.Image().LinkState(name))
	if err != nil {
		return err
	}
	for _, op := range ops {
		if _, err := s.do(ctx, op); err != nil {
			return err
		}
	}
	return nil
}
