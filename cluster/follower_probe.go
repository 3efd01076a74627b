package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"time"
)

// followerProbeTimeout is how long a leader waits for the response to a followerProbe.
const followerProbeTimeout = 2 * time.Second

// followerProbe asks a broker whether its replica fetcher is connected to the given leader. The response is a bool.
// Older brokers reject the request, which counts as false.
type followerProbe struct {
	LeaderID int32 `json:"LeaderID"`
}

// probeFollower implements replica.BrokerContacts.Send.
func (n *Node) probeFollower(ctx context.Context, broker int32, done func(connected bool)) {
	n.background.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, followerProbeTimeout)
		defer cancel()
		connected := false
		response, err := n.call(ctx, broker, callFollowerProbe, followerProbe{LeaderID: n.cfg.NodeID})
		done(err == nil && json.Unmarshal(response.Result, &connected) == nil && connected)
	})
}

func (n *Node) handleFollowerProbe(body []byte) (connected bool, err error) {
	var probe followerProbe
	if err := json.Unmarshal(body, &probe); err != nil {
		return false, fmt.Errorf("%w: %w", errBadCall, err)
	}
	return n.replication != nil && n.replication.ConnectedTo(probe.LeaderID), nil
}
