package broker

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestCluster_a_node_whose_clock_is_ahead_reports_no_problem(t *testing.T) {
	const skew = time.Hour
	c := newTestCluster(t, 3, "")
	c.mustStart(map[string]string{"bootstrap-expect": "3", "http": "127.0.0.1:0"}, 0, 1, 2)
	ahead := c.brokers[0]
	if node := ahead.current.Load().node; node.Quorum().LeaderID == node.NodeID() {
		ahead = c.brokers[1]
	}
	testkit.Must(ahead.options.Clock.Advance(t.Context(), skew))

	testkit.Eventually(t, 30*time.Second, func() error {
		var status httpapi.ClusterStatus
		_, body := testkit.HTTP(t, http.MethodGet, "http://"+ahead.HTTPAddr().String()+"/cluster", "")
		if err := json.Unmarshal([]byte(body), &status); err != nil || !status.Healthy {
			return fmt.Errorf("status: got %s, want a healthy one", body)
		}
		return nil
	})

	request := kmsg.NewPtrDescribeQuorumRequest()
	request.Version = 1
	request.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: metadata.ClusterMetadataTopic,
		Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	response := testkit.Must(testkit.Exchange(testkit.Dial(t, ahead.Addrs()[0]), request))
	voters := response.(*kmsg.DescribeQuorumResponse).Topics[0].Partitions[0].CurrentVoters
	for _, v := range voters {
		apart := time.Duration(v.LastFetchTimestamp-voters[0].LastFetchTimestamp) * time.Millisecond
		if apart.Abs() > skew/2 {
			t.Errorf("last fetches of voters %d and %d: got %v apart, want readings of one clock", voters[0].ReplicaID,
				v.ReplicaID, apart)
		}
	}
}
