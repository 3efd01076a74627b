package kafka

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// replica identifies a partition's replica on one broker.
type replica struct {
	at     topicPartition
	broker int32
}

func (r replica) String() string { return fmt.Sprintf("%s-%d", r.at, r.broker) }

func sortedReplicas(m map[replica]string) []replica {
	return slices.SortedFunc(maps.Keys(m), func(a, b replica) int {
		return cmp.Or(cmp.Compare(a.broker, b.broker), a.at.compare(b.at))
	})
}

// brokersOf returns the sorted IDs of the brokers that host the replicas.
func brokersOf(m map[replica]string) (ids []int32) {
	for _, r := range sortedReplicas(m) {
		ids = append(ids, r.broker)
	}
	return slices.Compact(ids)
}

// replicaDir holds a replica's current log directory and its future log directory, if any.
type replicaDir struct{ current, future string }

// replicaDirs returns the directories of the replicas of the given topics, or of all if none is given. Brokers that are
// down are skipped, so that partitions can be moved away from them.
func (c *call) replicaDirs(brokers []int32, topics []string) (map[replica]replicaDir, error) {
	up, err := c.brokerIDs()
	if err != nil {
		return nil, err
	}
	all := map[replica]replicaDir{}
	for _, id := range brokers {
		if !slices.Contains(up, id) {
			continue
		}
		dirs, err := c.logDirs(id, topics)
		if err != nil {
			return nil, err
		}
		for _, d := range dirs {
			for _, p := range d.Partitions {
				known := all[replica{p.at, id}]
				if p.IsFuture {
					known.future = d.Path
				} else {
					known.current = d.Path
				}
				all[replica{p.at, id}] = known
			}
		}
	}
	return all, nil
}

const (
	// defaultMoveMillis is the default of --timeout. A replica can be moved to a log directory only after its broker has
	// created it, and this is how long the tool waits for that.
	defaultMoveMillis = 10_000
	moveRetryBackoff  = 100 * time.Millisecond
)

// moveToDirs moves replicas to log directories. It retries if a broker does not have the replica yet.
func (c *call) moveToDirs(wanted map[replica]string) error {
	millis, err := c.number("timeout", defaultMoveMillis)
	if err != nil {
		return err
	}
	waiting, deadline := maps.Clone(wanted), time.Now().Add(time.Duration(millis)*time.Millisecond)
	for {
		for _, r := range sortedReplicas(waiting) {
			request := kmsg.NewPtrAlterReplicaLogDirsRequest()
			request.Dirs = []kmsg.AlterReplicaLogDirsRequestDir{{Dir: waiting[r],
				Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: r.at.topic, Partitions: []int32{r.at.partition}}}}}
			response, err := request.RequestWith(c.ctx, c.client.Broker(int(r.broker)))
			code := kerr.UnknownServerError.Code
			if err == nil && len(response.Topics) == 1 && len(response.Topics[0].Partitions) == 1 {
				code = response.Topics[0].Partitions[0].ErrorCode
			}
			switch code {
			case 0:
				c.printf("Successfully started moving log directory to %s for replica %s with broker %d \n", waiting[r], r.at,
					r.broker)
				delete(waiting, r)
			case kerr.ReplicaNotAvailable.Code:
			default:
				c.printf("Error: Failed to alter dir for %s\nCaused by: %v\n", r, cmp.Or(err, exception(code, nil)))
				return errReported
			}
		}
		if len(waiting) == 0 {
			return nil
		}
		if !time.Now().Before(deadline) {
			c.printf("Timed out before log directory move%s could be started for: %s\n", plural(len(waiting)),
				joined(sortedReplicas(waiting), ","))
			return errReported
		}
		wake.Sleep(c.ctx, moveRetryBackoff)
	}
}

// verifyDirs prints the state of the moves between directories, and reports whether one is still in progress.
func (c *call) verifyDirs(wanted map[replica]string) (copying bool, err error) {
	dirs, err := c.replicaDirs(brokersOf(wanted), nil)
	if err != nil {
		return false, err
	}
	for _, r := range sortedReplicas(wanted) {
		d := dirs[r]
		copying = copying || d.current == "" || d.future != ""
		switch {
		case d.current == "":
			c.printf("Partition %s is not found in any live log dir on broker %d. There is likely an offline log directory "+
				"on the broker.\n", r.at, r.broker)
		case d.future == wanted[r]:
			c.printf("Reassignment of replica %s is still in progress.\n", r)
		case d.future != "":
			c.printf("Partition %s on broker %d is being moved to log dir %s instead of %s.\n", r.at, r.broker, d.future,
				wanted[r])
		case d.current == wanted[r]:
			c.printf("Reassignment of replica %s completed successfully.\n", r)
		default:
			c.printf("Partition %s on broker %d is not being moved from log dir %s to %s.\n", r.at, r.broker, d.current,
				wanted[r])
		}
	}
	if len(wanted) == 0 {
		c.printf("\n")
	}
	return copying, nil
}

// cancelDirs cancels the moves between directories that are in progress.
func (c *call) cancelDirs(wanted map[replica]string) error {
	dirs, err := c.replicaDirs(brokersOf(wanted), nil)
	if err != nil {
		return err
	}
	back := map[replica]string{}
	for r := range wanted {
		if d := dirs[r]; d.current != "" && d.future != "" {
			back[r] = d.current
		}
	}
	if len(back) == 0 {
		c.printf("None of the specified partition moves are active.") // Kafka's tool prints no newline here
	}
	return c.moveToDirs(back)
}
