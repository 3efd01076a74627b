package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func reassignTool() tool {
	return tool{"This tool helps to move topic partitions between replicas.", slices.Concat(connection, []option{
		{"generate", "", "Generate a reassignment proposal."},
		{"execute", "", "Start the reassignment."},
		{"verify", "", "Show the status of the reassignment, and remove the throttles once it is complete."},
		{"cancel", "", "Cancel the reassignment."},
		{"list", "", "List active reassignments."},
		{"reassignment-json-file", "<FILE>", `JSON file with the reassignment, such as {"partitions": [{"topic": "orders", ` +
			`"partition": 0, "replicas": [1, 2], "log_dirs": ["any", "/disk2"]}]}.`},
		{"topics-to-move-json-file", "<FILE>", `JSON file with the topics for --generate, such as {"topics": [{"topic": ` +
			`"orders"}]}.`},
		{"broker-list", "<ID,...>", "The brokers to which --generate assigns replicas."},
		{"disable-rack-aware", "", "Ignore racks in the proposal."},
		{"throttle", "<BYTES>", "Limit replication between brokers, in bytes per second."},
		{"replica-alter-log-dirs-throttle", "<BYTES>", "Limit moves between log directories, in bytes per second."},
		{"timeout", "<MS>", "How long to wait for a move between log directories to start; 10000 by default."},
		{"additional", "", "Execute even if other reassignments are active. A new --throttle also applies to them."},
		{"preserve-throttles", "", "Do not modify broker or topic throttles."},
		{"disallow-replication-factor-change", "", "Reject changes of the replication factor."},
	}), func(c *call) error {
		action, err := c.oneAction("generate", "execute", "verify", "cancel", "list")
		if err != nil {
			return err
		}
		const file = "reassignment-json-file"
		a := map[string]struct {
			needs, takes []string
			do           func() error
		}{
			"generate": {[]string{"topics-to-move-json-file", "broker-list"}, []string{"disable-rack-aware"}, c.proposeMoves},
			"execute": {[]string{file}, []string{"additional", "throttle", "replica-alter-log-dirs-throttle", "timeout",
				"disallow-replication-factor-change"}, c.executeMoves},
			"verify": {[]string{file}, []string{"preserve-throttles"}, c.verifyMoves},
			"cancel": {[]string{file}, []string{"preserve-throttles", "timeout"}, c.cancelMoves},
			"list":   {do: c.listMoves},
		}[action]
		if err := c.checkAction(action, a.needs, a.takes); err != nil {
			return err
		}
		if err = c.connectAdmin(); err == nil {
			err = a.do()
		}
		if _, isUsage := errors.AsType[usage](err); err == nil || isUsage || errors.Is(err, errReported) {
			return err
		}
		c.printf("Error: %s\n", formatException(err))
		return errReported
	}}
}

// move is an ongoing reassignment. replicas includes the adding and removing replicas.
type move struct{ replicas, adding, removing []int32 }

func (c *call) moves(ctx context.Context) (map[topicPartition]move, error) {
	request := kmsg.NewPtrListPartitionReassignmentsRequest()
	response, err := request.RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	all := map[topicPartition]move{}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			all[topicPartition{t.Topic, p.Partition}] = move{p.Replicas, p.AddingReplicas, p.RemovingReplicas}
		}
	}
	return all, exception(response.ErrorCode, response.ErrorMessage)
}

func (c *call) listMoves() error {
	moves, err := c.moves(c.ctx)
	if err != nil {
		return err
	}
	if len(moves) == 0 {
		c.printf("No partition reassignments found.\n")
		return nil
	}
	c.printf("Current partition reassignments:\n")
	for _, at := range sortedPartitions(moves) {
		m := moves[at]
		line := fmt.Sprintf("%s: replicas: %s.", at, joined(m.replicas, ","))
		if len(m.adding) > 0 {
			line += " adding: " + joined(m.adding, ",") + "."
		}
		if len(m.removing) > 0 {
			line += " removing: " + joined(m.removing, ",") + "."
		}
		c.printf("%s\n", line)
	}
	return nil
}

// unknownPartitionError returns the error for a topic or partition that doesn't exist.
func unknownPartitionError(format string, args ...any) error {
	return exception(kerr.UnknownTopicOrPartition.Code, new(fmt.Sprintf(format, args...)))
}

// replicasOf returns the current assignments of the given topics, and the topics that don't exist.
func (c *call) replicasOf(topics []string) (all assignments, missing []string, err error) {
	all = assignments{}
	if len(topics) == 0 {
		return all, nil, nil
	}
	found, err := c.admin.ListTopicsWithInternal(c.ctx, topics...)
	if err != nil {
		return nil, nil, err
	}
	for _, name := range topics {
		t, there := found[name]
		if !there || errors.Is(t.Err, kerr.UnknownTopicOrPartition) {
			missing = append(missing, name)
		} else if t.Err != nil {
			return nil, nil, t.Err
		}
		for _, p := range t.Partitions {
			all[topicPartition{name, p.Partition}] = p.Replicas
		}
	}
	return all, missing, nil
}

// currentAssignments returns the current assignments of the partitions in a plan. It fails if a partition or broker in
// the plan doesn't exist.
func (c *call) currentAssignments(p plan) (assignments, error) {
	there, err := c.brokerIDs()
	if err != nil {
		return nil, err
	}
	for _, id := range p.replicas.brokers() {
		if !slices.Contains(there, id) {
			return nil, fmt.Errorf("Unknown broker id %d", id)
		}
	}
	current, missing, err := c.replicasOf(p.replicas.topics())
	if err != nil {
		return nil, err
	}
	if len(missing) > 0 {
		return nil, unknownPartitionError("Topic %s not found.", missing[0])
	}
	maps.DeleteFunc(current, func(at topicPartition, _ []int32) bool { return p.replicas[at] == nil })
	unknown := slices.DeleteFunc(sortedPartitions(p.replicas), func(at topicPartition) bool { return current[at] != nil })
	if len(unknown) > 0 {
		return nil, unknownPartitionError("Unable to find partition: %s", joined(unknown, ", "))
	}
	return current, nil
}

func (c *call) executeMoves() error {
	p, err := c.plan()
	if err != nil {
		return err
	}
	if err := p.check(); err != nil {
		return err
	}
	limits, err := c.throttles()
	if err != nil {
		return err
	}
	moves, err := c.moves(c.ctx)
	if err != nil {
		return err
	}
	if len(moves) > 0 && !c.has("additional") {
		c.printf("Cannot execute because there is an existing partition assignment.  Use --additional to override this " +
			"and create a new partition assignment in addition to the existing one. The --additional flag can also be " +
			"used to change the throttle by resubmitting the current reassignment.\n")
		return errReported
	}
	current, err := c.currentAssignments(p)
	if err != nil {
		return err
	}
	dirs, err := c.replicaDirs(current.brokers(), current.topics())
	if err != nil {
		return err
	}
	c.printf("Current partition replica assignment\n\n%s\n\nSave this to use as the --reassignment-json-file option "+
		"during rollback\n", current.json(dirs))
	if err := c.throttle(limits, p, current, moves); err != nil {
		return err
	}
	if rejected, err := c.reassign(p.replicas); err != nil {
		return err
	} else if len(rejected) > 0 {
		c.printf("Error reassigning partition(s):\n%s\n", strings.Join(rejected, "\n"))
		return errReported
	}
	c.printf("Successfully started partition reassignment%s for %s\n", plural(len(p.replicas)),
		joined(sortedPartitions(p.replicas), ","))
	return c.moveToDirs(p.dirs)
}

// reassign sends an AlterPartitionReassignments request. A nil replica list cancels the partition's reassignment. It
// returns one message for each partition that was rejected.
func (c *call) reassign(wanted assignments) (rejected []string, err error) {
	request := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	request.AllowReplicationFactorChange = !c.has("disallow-replication-factor-change")
	for topic, partitions := range byTopic(sortedPartitions(wanted)) {
		t := kmsg.AlterPartitionAssignmentsRequestTopic{Topic: topic}
		for _, p := range partitions {
			t.Partitions = append(t.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: p,
				Replicas: wanted[topicPartition{topic, p}]})
		}
		request.Topics = append(request.Topics, t)
	}
	response, err := request.RequestWith(c.ctx, c.client)
	if err != nil {
		return nil, err
	}
	reasons := map[topicPartition]string{}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				reasons[topicPartition{t.Topic, p.Partition}] = errorMessage(p.ErrorCode, p.ErrorMessage)
			}
		}
	}
	for _, at := range sortedPartitions(wanted) {
		if response.ErrorCode != 0 {
			reasons[at] = errorMessage(response.ErrorCode, response.ErrorMessage)
		}
		if reasons[at] != "" {
			rejected = append(rejected, at.String()+": "+reasons[at])
		}
	}
	return rejected, nil
}

func (c *call) verifyMoves() error {
	p, err := c.plan()
	if err != nil {
		return err
	}
	moves, err := c.moves(c.ctx)
	if err != nil {
		return err
	}
	current, _, err := c.replicasOf(p.replicas.topics())
	if err != nil {
		return err
	}
	c.printf("Status of partition reassignment:\n")
	for _, at := range sortedPartitions(p.replicas) {
		switch _, moving := moves[at]; {
		case moving:
			c.printf("Reassignment of partition %s is still in progress.\n", at)
		case slices.Equal(current[at], p.replicas[at]):
			c.printf("Reassignment of partition %s is completed.\n", at)
		default:
			c.printf("There is no active reassignment of partition %s, but replica set is %s rather than %s.\n", at,
				joined(current[at], ","), joined(p.replicas[at], ","))
		}
	}
	copying, err := c.verifyDirs(p.dirs)
	if err != nil || copying || len(moves) > 0 {
		return err
	}
	return c.clearThrottles(p)
}

func (c *call) cancelMoves() error {
	p, err := c.plan()
	if err != nil {
		return err
	}
	moves, err := c.moves(c.ctx)
	if err != nil {
		return err
	}
	active := assignments{}
	for at := range p.replicas {
		if _, moving := moves[at]; moving {
			active[at] = nil
		}
	}
	if len(active) == 0 {
		c.printf("None of the specified partition reassignments are active.\n")
	} else if rejected, err := c.reassign(active); err != nil {
		return err
	} else if len(rejected) > 0 {
		c.printf("Error cancelling partition reassignment%s for:\n%s\n", plural(len(rejected)), strings.Join(rejected, "\n"))
		return errReported
	} else {
		c.printf("Successfully cancelled partition reassignment%s for: %s\n", plural(len(active)),
			joined(sortedPartitions(active), ","))
	}
	if err := c.cancelDirs(p.dirs); err != nil {
		return err
	}
	return c.clearThrottles(p)
}
