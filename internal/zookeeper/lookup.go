package zookeeper

import (
	"context"
	"errors"
	"io"
	"log"

	"github.com/go-zookeeper/zk"

	"github.com/kbroker/kbroker/cluster/meeting"
)

// Lookup reads the brokers' registrations once, and writes nothing. It may be called without Run. Anyone who can reach
// ZooKeeper can write a registration, so the result doesn't prove who listens at an address.
func (c *Client) Lookup(ctx context.Context) meeting.View {
	conns, view := dialAll(ctx, c.servers, dialTimeout)
	for _, conn := range conns {
		defer conn.Close()
	}
	for _, conn := range conns {
		registrations, err := c.lookupAt(ctx, conn)
		if err == nil {
			return meeting.View{Others: registrations}
		}
		err = conn.explain(err)
		view = meeting.View{Err: err, Absent: isRejection(err)}
	}
	return view
}

func (c *Client) lookupAt(ctx context.Context, conn *connection) ([]meeting.Registration, error) {
	session, _, err := zk.Connect([]string{conn.RemoteAddr().String()}, sessionTimeout, zk.WithDialer(conn.useOnce),
		zk.WithLogger(log.New(io.Discard, "", 0)), zk.WithMaxBufferSize(maxResponseBytes))
	if err != nil {
		return nil, err
	}
	defer session.Close()
	ctx, cancel := context.WithTimeout(ctx, sessionTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()

	names, _, err := session.Children(c.dir)
	if err != nil && !errors.Is(err, zk.ErrNoNode) {
		return nil, err
	}
	return c.read(session, names[:min(len(names), maxRegistrations)])
}
