package clusterlink

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// maxThrottle limits how long a quota at the source can delay the next fetch.
const maxThrottle = 30 * time.Second

// fetchConn is a dedicated connection for fetching from one broker of the source. It reconnects after an error.
type fetchConn struct {
	source  *source
	address string
	// byName limits fetch requests to the versions that identify topics by name.
	byName bool
	conn   brokerConn
}

// Request is part of kmsg.Requestor. The response is valid until the next request.
func (c *fetchConn) Request(ctx context.Context, r kmsg.Request) (kmsg.Response, error) {
	if c.conn != nil && c.conn.Expiring() {
		c.close()
	}
	if c.conn == nil {
		conn, err := c.source.dial(ctx, c.address)
		if err != nil {
			return nil, err
		}
		if c.byName {
			conn.LimitVersion(kmsg.Fetch, fetchByName)
		}
		c.conn = conn
	}
	resp, err := c.conn.Request(ctx, r)
	if err != nil {
		if !errors.Is(err, kafkaclient.ErrUnsupportedAPI) {
			c.close()
		}
		return nil, err
	}
	if fetched, ok := resp.(*kmsg.FetchResponse); ok {
		if len(fetched.Topics) == 0 { // free the buffer while the link is idle
			c.conn.Release()
		}
		if fetched.ThrottleMillis > 0 {
			wake.Sleep(ctx, min(millis(int64(fetched.ThrottleMillis)), maxThrottle))
		}
	}
	return resp, nil
}

func (c *fetchConn) close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}
