package zookeeper

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/kbroker/kbroker/cluster/meeting"
)

var (
	errNotZooKeeper = errors.New("the server doesn't speak ZooKeeper's plaintext protocol")
	errNeedsSASL    = errors.New("the server requires SASL authentication, which is not supported")
	errQuota        = errors.New("the server's quota for this path is exceeded")
)

// newerErrors are ZooKeeper's errors that the library doesn't know, by the text that it returns for them.
var newerErrors = map[string]error{"unknown error: -124": errNeedsSASL, "unknown error: -125": errQuota}

// isRejection reports whether an attempt has failed in a way that waiting doesn't change.
func isRejection(err error) bool {
	rejections := []error{errNotZooKeeper, errNeedsSASL, errQuota, zk.ErrNoAuth, zk.ErrAuthFailed, zk.ErrInvalidACL,
		zk.ErrInvalidPath, zk.ErrBadArguments, zk.ErrNoChildrenForEphemerals}
	return slices.ContainsFunc(rejections, func(rejection error) bool { return errors.Is(err, rejection) })
}

// connection is a TCP connection that carries one session.
type connection struct {
	net.Conn
	used, responded bool // owned by the library's connection loop, which starts before its readers
	foreign         atomic.Bool
}

// dialAll connects to all servers at the same time. The view describes the failure if there is no connection.
func dialAll(ctx context.Context, servers []string, timeout time.Duration) (conns []*connection, failure meeting.View) {
	var dials sync.WaitGroup
	var mu sync.Mutex
	failure.Absent = true
	for _, server := range servers {
		dials.Go(func() {
			conn, err := (&net.Dialer{Timeout: timeout}).DialContext(ctx, "tcp", server)
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				conns = append(conns, &connection{Conn: conn})
			} else if failure.Absent {
				failure = meeting.View{Err: err, Absent: isAbsent(err)}
			}
		})
	}
	dials.Wait()
	return conns, failure
}

// isAbsent reports whether a dial failed because the name doesn't resolve, or because nothing listens on loopback.
func isAbsent(err error) bool {
	if dial, ok := errors.AsType[*net.OpError](err); ok {
		if address, ok := dial.Addr.(*net.TCPAddr); ok {
			return address.IP.IsLoopback()
		}
	}
	return errors.As(err, new(*net.DNSError))
}

// useOnce is the library's dialer. It doesn't reconnect, because Client.Run does.
func (c *connection) useOnce(string, string, time.Duration) (net.Conn, error) {
	if c.used {
		return nil, net.ErrClosed
	}
	c.used = true
	return c, nil
}

// Read rejects the first response unless it starts with a small length. The library would allocate any length.
func (c *connection) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 && !c.responded {
		c.responded = true
		if p[0] != 0 {
			c.foreign.Store(true)
			return 0, errNotZooKeeper
		}
	}
	return n, err
}

// explain adds the server to an error of the library, and replaces an error that doesn't name the cause.
func (c *connection) explain(err error) error {
	if newer, ok := newerErrors[err.Error()]; ok {
		err = newer
	}
	if c.foreign.Load() {
		err = errNotZooKeeper
	}
	return fmt.Errorf("%s: %w", c.RemoteAddr(), err)
}
