package clusterlink

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// maxThrottle bounds a pause that the source's quotas ask for.
const maxThrottle = 30 * time.Second

// fetchConn is a fetcher's own connection to a broker of the source. It connects again after an error.
type fetchConn struct {
	source  *source
	address string
	conn    *kafkaclient.Conn
}

// Request is part of kmsg.Requestor. The answer holds until the next request.
func (c *fetchConn) Request(ctx context.Context, r kmsg.Request) (resp kmsg.Response, err error) {
	if c.address == "" {
		return nil, kerr.BrokerNotAvailable
	}
	if c.conn == nil {
		if c.conn, err = kafkaclient.Dial(ctx, c.source.settings, c.address, c.source.clientID, maxAnswerBytes); err != nil {
			return nil, err
		}
	}
	if resp, err = c.conn.Request(ctx, r); err != nil {
		c.close()
		return nil, err
	}
	if fetched, ok := resp.(*kmsg.FetchResponse); ok {
		if len(fetched.Topics) == 0 { // a quiet link holds no memory
			c.conn.Release()
		}
		if fetched.ThrottleMillis > 0 {
			sleep(ctx, min(time.Duration(fetched.ThrottleMillis)*time.Millisecond, maxThrottle), nil)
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
