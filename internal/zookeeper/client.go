// Package zookeeper keeps a broker's registration in ZooKeeper, and reads those of the others (see package meeting).
// Only cmd/kbroker links it.
//
// A registration is the ephemeral node CHROOT/kbroker/NAME. Apart from creating the chroot, the package touches nothing
// outside that path. A change replaces the node in one transaction, so a watch on the children reports all changes.
// Each connection has a session of its own.
package zookeeper

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"path"
	"slices"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/kbroker/kbroker/cluster/meeting"
	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// sessionTimeout is how long the registration of a killed broker remains.
	sessionTimeout = 6 * time.Second
	// firstDialTimeout is short, because the broker starts only after the first attempt, even if DNS doesn't respond.
	firstDialTimeout = time.Second
	dialTimeout      = 5 * time.Second
	// The backoff between attempts is quickBackoff for the first quickPeriod of an outage, so that brokers that wait for
	// the same ZooKeeper register at about the same time. It is slowBackoff afterwards.
	quickBackoff = 250 * time.Millisecond
	quickPeriod  = time.Minute
	slowBackoff  = 5 * time.Second
	// maxRegistrations limits the registrations that are read, and maxResponseBytes the size of a response.
	maxRegistrations = 256
	maxResponseBytes = 1 << 20
)

// Client is the connection of one broker.
type Client struct {
	servers []string
	dir     string
	own     chan meeting.Registration // holds the latest registration until it is written
	views   chan meeting.View         // holds the latest view until it is received
	latest  meeting.Registration      // owned by Run
}

// New returns a client for servers, each a HOST:PORT, and a chroot, which may be empty.
func New(servers []string, chroot string) *Client {
	return &Client{servers: servers, dir: path.Join("/", chroot, "kbroker"),
		own: make(chan meeting.Registration, 1), views: make(chan meeting.View, 1)}
}

// Publish sets the broker's registration without blocking. It must be called before Run, and not concurrently.
func (c *Client) Publish(r meeting.Registration) { replace(c.own, r) }

// Views returns the channel that receives a view after each change, and after each failed attempt.
func (c *Client) Views() <-chan meeting.View { return c.views }

// replace puts a value into a channel of capacity 1 that has no other sender.
func replace[T any](ch chan T, value T) {
	select {
	case <-ch:
	default:
	}
	ch <- value
}

// Run keeps the broker registered until ctx is done, and then removes the registration.
func (c *Client) Run(ctx context.Context) {
	c.latest = <-c.own
	lastContact := time.Now()
	for timeout := firstDialTimeout; ; timeout = dialTimeout {
		conns, failure := dialAll(ctx, c.servers, timeout)
		for _, conn := range conns {
			registered, err := c.runSession(ctx, conn)
			if registered {
				lastContact = time.Now()
			}
			failure = meeting.View{Err: err, Absent: isRejection(err)}
		}
		replace(c.views, failure)

		backoff := quickBackoff
		if time.Since(lastContact) > quickPeriod {
			backoff = slowBackoff
		}
		if !wake.Sleep(ctx, backoff) {
			return
		}
	}
}

// runSession registers the broker and reports the other registrations, until the connection fails or ctx is done.
func (c *Client) runSession(ctx context.Context, conn *connection) (registered bool, err error) {
	defer conn.Close()
	if ctx.Err() != nil {
		return false, ctx.Err()
	}
	lost := make(chan struct{}, 1)
	session, _, err := zk.Connect([]string{conn.RemoteAddr().String()}, sessionTimeout, zk.WithDialer(conn.useOnce),
		zk.WithLogger(log.New(io.Discard, "", 0)), zk.WithMaxBufferSize(maxResponseBytes),
		zk.WithEventCallback(func(e zk.Event) {
			if e.State == zk.StateDisconnected {
				wake.Signal(lost)
			}
		}))
	if err != nil {
		return false, err
	}

	// The library waits much longer for the handshake of a server that doesn't respond, and Close doesn't interrupt it.
	handshake, cancel := context.WithTimeout(ctx, sessionTimeout)
	defer cancel()
	stopWatching := context.AfterFunc(handshake, func() { _ = conn.Close() })
	err = c.createDir(session)
	stopWatching()
	if err != nil {
		go session.Close() // it waits a second for a response
		return false, conn.explain(err)
	}
	defer session.Close()

	if err := c.register(session); err != nil {
		return false, conn.explain(err)
	}
	for {
		others, changed, err := c.readOthers(session)
		if err != nil {
			return true, conn.explain(err)
		}
		replace(c.views, meeting.View{Others: others})
		if err := c.awaitChange(ctx, session, changed, lost); err != nil {
			return true, conn.explain(err)
		}
	}
}

// awaitChange returns when a registration has changed. Meanwhile, it writes the changes of this broker's.
func (c *Client) awaitChange(
	ctx context.Context, session *zk.Conn, changed <-chan zk.Event, lost <-chan struct{},
) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-lost:
			return zk.ErrConnectionClosed
		case <-changed:
			return nil
		case c.latest = <-c.own:
			if err := c.register(session); err != nil {
				return err
			}
		}
	}
}

// createDir creates the parent of the registrations, and its ancestors.
func (c *Client) createDir(session *zk.Conn) error {
	for end := 2; end <= len(c.dir); end++ {
		if end < len(c.dir) && c.dir[end] != '/' {
			continue
		}
		// Look first, because an ACL may forbid creating a node that already exists.
		exists, _, err := session.Exists(c.dir[:end])
		if err == nil && !exists {
			_, err = session.Create(c.dir[:end], nil, zk.FlagPersistent, zk.WorldACL(zk.PermAll))
		}
		if err != nil && !errors.Is(err, zk.ErrNodeExists) {
			return err
		}
	}
	return nil
}

// register writes the latest registration. It replaces one with the same name, also from an earlier session.
func (c *Client) register(session *zk.Conn) error {
	select {
	case c.latest = <-c.own:
	default:
	}
	data, err := json.Marshal(c.latest)
	if err != nil {
		return err
	}
	node := path.Join(c.dir, c.latest.Name)
	create := &zk.CreateRequest{Path: node, Data: data, Acl: zk.WorldACL(zk.PermAll), Flags: zk.FlagEphemeral}
	_, err = session.Multi(&zk.DeleteRequest{Path: node, Version: -1}, create)
	if errors.Is(err, zk.ErrNoNode) {
		_, err = session.Multi(create)
	}
	return err
}

// readOthers returns the other brokers' registrations, and a channel that reports the next change.
func (c *Client) readOthers(session *zk.Conn) (others []meeting.Registration, changed <-chan zk.Event, err error) {
	names, _, changed, err := session.ChildrenW(c.dir)
	switch {
	case err != nil:
		return nil, nil, err
	case len(names) > maxRegistrations:
		return nil, nil, fmt.Errorf("%s has %d registrations, but at most %d are supported", c.dir, len(names),
			maxRegistrations)
	case !slices.Contains(names, c.latest.Name):
		return nil, nil, errors.New("this broker's registration was deleted")
	}
	others, err = c.read(session, slices.DeleteFunc(names, func(name string) bool { return name == c.latest.Name }))
	return others, changed, err
}

// read returns the registrations with these names, sorted by name.
func (c *Client) read(session *zk.Conn, names []string) (all []meeting.Registration, err error) {
	slices.Sort(names)
	for _, name := range names {
		data, _, err := session.Get(path.Join(c.dir, name))
		if err != nil && !errors.Is(err, zk.ErrNoNode) {
			return nil, err
		}
		var r meeting.Registration
		// Skip a node that has just been deleted, or that no broker has written.
		if json.Unmarshal(data, &r) == nil && r.Name == name {
			all = append(all, r)
		}
	}
	return all, nil
}
