package kafka

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func logDirsTool() tool {
	return tool{"This tool helps to query log directory usage on the specified brokers.", slices.Concat(connection,
		[]option{
			{"describe", "", "Show the directories, with the size of each partition."},
			{"topic-list", "<NAME,...>", "Include only these topics."},
			{"broker-list", "<ID,...>", "Query only these brokers."},
		}), (*call).describeLogDirs}
}

// The fields of these types are in the order in which Kafka's tool prints them.
type (
	brokerDirs struct {
		Broker int32    `json:"broker"`
		Dirs   []logDir `json:"logDirs"`
	}
	logDir struct {
		Partitions []replicaSize `json:"partitions"`
		Error      *string       `json:"error"`
		Path       string        `json:"logDir"`
	}
	replicaSize struct {
		Partition string `json:"partition"`
		Size      int64  `json:"size"`
		OffsetLag int64  `json:"offsetLag"`
		IsFuture  bool   `json:"isFuture"`
		at        topicPartition
	}
)

func (c *call) describeLogDirs() error {
	if err := c.need("describe"); err != nil {
		return err
	}
	wanted, err := c.brokerList()
	if err != nil {
		return err
	}
	if err := c.connectAdmin(); err != nil {
		return err
	}
	there, err := c.brokerIDs()
	if err != nil {
		return err
	}
	if len(wanted) == 0 {
		wanted = there
	}
	wanted = slices.Compact(slices.Sorted(slices.Values(wanted)))
	unknown := slices.DeleteFunc(slices.Clone(wanted), func(id int32) bool { return slices.Contains(there, id) })
	if len(unknown) > 0 {
		return fmt.Errorf("ERROR: The given brokers do not exist from --broker-list: %s. Current existent brokers: %s",
			joined(unknown, ","), joined(there, ","))
	}
	c.printf("Querying brokers for log directories information\n")
	all := []brokerDirs{}
	for _, id := range wanted {
		dirs, err := c.logDirs(id, c.list("topic-list"))
		if err != nil {
			return err
		}
		all = append(all, brokerDirs{id, dirs})
	}
	c.printf("Received log directory information from brokers %s\n", joined(wanted, ","))
	c.printf(`{"brokers":%s,"version":1}`+"\n", jsonText(all))
	return nil
}

// logDirs returns the log directories of a broker, with the replicas of the given topics, or of all if none is given.
func (c *call) logDirs(broker int32, topics []string) ([]logDir, error) {
	response, err := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(c.ctx, c.client.Broker(int(broker)))
	if err == nil {
		err = exception(response.ErrorCode, nil)
	}
	if err != nil {
		return nil, fmt.Errorf("broker %d: %w", broker, err)
	}
	wanted := map[string]bool{}
	for _, t := range topics {
		wanted[t] = true
	}
	all := []logDir{}
	for _, d := range response.Dirs {
		dir := logDir{Path: d.Dir, Partitions: []replicaSize{}}
		if d.ErrorCode != 0 {
			dir.Error = new(exceptionClass(kerr.TypedErrorForCode(d.ErrorCode)))
		}
		for _, t := range d.Topics {
			for _, p := range t.Partitions {
				if at := (topicPartition{t.Topic, p.Partition}); len(wanted) == 0 || wanted[t.Topic] {
					dir.Partitions = append(dir.Partitions, replicaSize{at.String(), p.Size, p.OffsetLag, p.IsFuture, at})
				}
			}
		}
		slices.SortFunc(dir.Partitions, func(a, b replicaSize) int { return a.at.compare(b.at) })
		all = append(all, dir)
	}
	slices.SortFunc(all, func(a, b logDir) int { return strings.Compare(a.Path, b.Path) })
	return all, nil
}
