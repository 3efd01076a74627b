package kafka

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/kafkaclient"
)

func quorumTool() tool {
	return tool{"This tool describes kraft metadata quorum status.", slices.Concat(connection, []option{
		{"bootstrap-controller", "<HOST:PORT,...>", "For describe: query this kbroker node, through its HTTP listener."},
		{"describe", "", "Describe the metadata quorum."},
		{"status", "", "Show a summary of the quorum status."},
		{"replication", "", "Show the replication state of each node."},
		{"human-readable", "", "With --replication, print relative times instead of timestamps."},
		{"add-controller", "", "Add a controller to the voters. Pass its configuration file with --command-config."},
		{"remove-controller", "", "Remove a node from the voters."},
		{"controller-id", "<ID>", "ID of the controller to remove."}, {"i", "<ID>", "Alias of --controller-id."},
		{"controller-directory-id", "<ID>", "Directory ID of the controller to remove, as shown by describe."},
		{"d", "<ID>", "Alias of --controller-directory-id."},
		{"dry-run", "", "Print what would be done, and change nothing."},
	}), func(c *call) error {
		switch action, err := c.oneAction("describe", "add-controller", "remove-controller"); action {
		case "describe":
			return c.describeQuorum()
		case "add-controller":
			return c.addController()
		case "remove-controller":
			return c.removeController()
		default:
			return err
		}
	}}
}

// Quorum is the state of a cluster's metadata quorum.
type Quorum struct {
	ClusterID string
	kmsg.DescribeQuorumResponseTopicPartition
}

// describeThroughController describes the quorum as the first controller that responds sees it.
func (c *call) describeThroughController() error {
	addresses, err := kafkaclient.Addresses(c.text("bootstrap-controller"))
	if err != nil {
		return usageErrorf("%v", err)
	}
	for _, address := range addresses {
		var q Quorum
		if q, err = c.DescribeController(c.ctx, address); err != nil {
			continue
		}
		if c.has("replication") {
			return c.printReplication(q.DescribeQuorumResponseTopicPartition)
		}
		return c.printQuorum(q, nil)
	}
	return err
}

func (c *call) describeQuorum() error {
	if c.has("status") == c.has("replication") {
		return errors.New("One of --status or --replication must be specified with describe sub-command")
	}
	if c.has("bootstrap-controller") && c.DescribeController != nil {
		return c.describeThroughController()
	}
	if err := c.connectAdmin(); err != nil {
		return err
	}
	request := kmsg.NewPtrDescribeQuorumRequest()
	topic, partition := kmsg.NewDescribeQuorumRequestTopic(), kmsg.NewDescribeQuorumRequestTopicPartition()
	topic.Topic, topic.Partitions = "__cluster_metadata", append(topic.Partitions, partition)
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(c.ctx, c.client)
	if err == nil {
		err = exception(response.ErrorCode, response.ErrorMessage)
	}
	if err != nil {
		return err
	}
	if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return errors.New("the broker's response has no metadata quorum information")
	}
	quorum := response.Topics[0].Partitions[0]
	if err := exception(quorum.ErrorCode, quorum.ErrorMessage); err != nil {
		return err
	}
	if c.has("replication") {
		return c.printReplication(quorum)
	}
	cluster, err := c.admin.BrokerMetadata(c.ctx)
	if err != nil {
		return err
	}
	return c.printQuorum(Quorum{cluster.Cluster, quorum}, response.Nodes)
}

func (c *call) printQuorum(q Quorum, nodes []kmsg.DescribeQuorumResponseNode) error {
	var leader, slowest kmsg.DescribeQuorumResponseTopicPartitionReplicaState
	for i, r := range slices.Concat(q.CurrentVoters, q.Observers) {
		if r.ReplicaID == q.LeaderID {
			leader = r
		}
		if i == 0 || r.LogEndOffset < slowest.LogEndOffset {
			slowest = r
		}
	}
	lagTime := int64(0)
	if slowest.ReplicaID != leader.ReplicaID {
		lagTime = max(leader.LastCaughtUpTimestamp-slowest.LastCaughtUpTimestamp, 0)
		if slowest.LastCaughtUpTimestamp < 0 {
			lagTime = -1 // unknown
		}
	}
	for _, row := range [][2]any{{"ClusterId", q.ClusterID}, {"LeaderId", q.LeaderID}, {"LeaderEpoch", q.LeaderEpoch},
		{"HighWatermark", q.HighWatermark}, {"MaxFollowerLag", leader.LogEndOffset - slowest.LogEndOffset},
		{"MaxFollowerLagTimeMs", lagTime}, {"CurrentVoters", replicas(q.CurrentVoters, nodes)},
		{"CurrentObservers", replicas(q.Observers, nodes)}} {
		c.printf("%-23s %v\n", fmt.Sprint(row[0], ":"), row[1])
	}
	return nil
}

// replicas formats nodes as JSON, with their directory IDs and endpoints if these are known.
func replicas(all []kmsg.DescribeQuorumResponseTopicPartitionReplicaState,
	nodes []kmsg.DescribeQuorumResponseNode) string {
	shown := make([]string, 0, len(all))
	for _, r := range all {
		one := fmt.Sprintf(`{"id": %d`, r.ReplicaID)
		if r.ReplicaDirectoryID != [16]byte{} {
			one += fmt.Sprintf(`, "directoryId": "%s"`, topicID(r.ReplicaDirectoryID))
		}
		for _, n := range nodes {
			if n.NodeID != r.ReplicaID || len(n.Listeners) == 0 {
				continue
			}
			var endpoints []string
			for _, l := range n.Listeners {
				endpoints = append(endpoints, fmt.Sprintf(`"%s://%s:%d"`, l.Name, l.Host, l.Port))
			}
			one += `, "endpoints": [` + strings.Join(endpoints, ", ") + "]"
		}
		shown = append(shown, one+"}")
	}
	return "[" + strings.Join(shown, ", ") + "]"
}

// printReplication prints the replication state of each node, the leader first.
func (c *call) printReplication(q kmsg.DescribeQuorumResponseTopicPartition) error {
	rows := [][]string{{"NodeId", "DirectoryId", "LogEndOffset", "Lag", "LastFetchTimestamp", "LastCaughtUpTimestamp",
		"Status"}}
	end := int64(0)
	for _, r := range q.CurrentVoters {
		if r.ReplicaID == q.LeaderID {
			end = r.LogEndOffset
		}
	}
	when := func(millis int64) string {
		if c.has("human-readable") {
			return fmt.Sprintf("%d ms ago", time.Now().UnixMilli()-millis)
		}
		return strconv.FormatInt(millis, 10)
	}
	add := func(status string, all []kmsg.DescribeQuorumResponseTopicPartitionReplicaState) {
		for _, r := range all {
			if (r.ReplicaID == q.LeaderID) == (status == "Leader") {
				rows = append(rows, []string{fmt.Sprint(r.ReplicaID), topicID(r.ReplicaDirectoryID), fmt.Sprint(r.LogEndOffset),
					fmt.Sprint(end - r.LogEndOffset), when(r.LastFetchTimestamp), when(r.LastCaughtUpTimestamp), status})
			}
		}
	}
	add("Leader", q.CurrentVoters)
	add("Follower", q.CurrentVoters)
	add("Observer", q.Observers)
	c.printTable(rows)
	return nil
}
