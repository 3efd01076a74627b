package kafka

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func electionTool() tool {
	return tool{"This tool attempts to elect a new leader for a set of topic partitions.", slices.Concat(connection,
		[]option{
			{"election-type", "<TYPE>", "Election type: preferred elects the preferred replica; unclean elects an out-of-sync " +
				"replica if the partition has no leader."},
			{"topic", "<NAME>", "The topic."}, {"partition", "<N>", "The partition."},
			{"all-topic-partitions", "", "All partitions that need an election."},
			{"path-to-json-file", "<FILE>", `JSON file with the partitions, such as {"partitions": [{"topic": "orders", ` +
				`"partition": 0}]}.`},
			{"admin.config", "<FILE>", "Deprecated; use --command-config."},
		}), (*call).elect}
}

func (c *call) elect() error {
	if err := c.need("election-type"); err != nil {
		return err
	}
	kind := strings.ToUpper(c.text("election-type"))
	request := kmsg.NewPtrElectLeadersRequest()
	request.TimeoutMillis = int32(adminTimeout.Milliseconds())
	if request.ElectionType = int8(slices.Index([]string{"PREFERRED", "UNCLEAN"}, kind)); request.ElectionType < 0 {
		return usageErrorf("Cannot parse argument '%s' of option election-type", c.text("election-type"))
	}
	scope, err := c.oneAction("topic", "all-topic-partitions", "path-to-json-file")
	if err != nil {
		return err
	}
	if c.has("topic") != c.has("partition") {
		return usageErrorf("--topic and --partition must be used together")
	}
	if scope != "all-topic-partitions" {
		selected, err := c.electionPartitions()
		if err != nil {
			return err
		}
		// Use an empty list, because nil would request an election for all partitions.
		request.Topics = []kmsg.ElectLeadersRequestTopic{}
		for topic, partitions := range byTopic(selected) {
			request.Topics = append(request.Topics, kmsg.ElectLeadersRequestTopic{Topic: topic, Partitions: partitions})
		}
	}
	if err := c.connectAdmin("admin.config"); err != nil {
		return err
	}
	response, err := request.RequestWith(c.ctx, c.client)
	if err != nil {
		return err
	}
	switch response.ErrorCode {
	case 0:
		return c.printElections(kind, response)
	case kerr.RequestTimedOut.Code:
		c.printf("Timeout waiting for election results\n")
	case kerr.ClusterAuthorizationFailed.Code:
		c.printf("Not authorized to perform leader election\n")
	}
	return javaException{class: adminCommandFailed, message: formatException(exception(response.ErrorCode, nil))}
}

// electionPartitions returns the partitions specified on the command line or in the JSON file.
func (c *call) electionPartitions() (partitions []topicPartition, err error) {
	if c.has("topic") {
		p, err := c.partitionOption()
		return []topicPartition{p}, err
	}
	var given struct {
		Partitions *[]namedPartition `json:"partitions"`
	}
	if err := c.readPlan("path-to-json-file", &given); err != nil {
		return nil, err
	}
	if given.Partitions == nil {
		return nil, errors.New(`Replica election data is missing "partitions" field`)
	}
	for _, p := range *given.Partitions {
		at, err := p.topicPartition()
		if err != nil {
			return nil, err
		}
		partitions = append(partitions, at)
	}
	if repeated := duplicates(partitions); len(repeated) > 0 {
		return nil, fmt.Errorf("Replica election data contains duplicate partitions: %s", javaList(repeated))
	}
	return partitions, nil
}

func (c *call) printElections(kind string, response *kmsg.ElectLeadersResponse) error {
	elected, needless, failed := map[topicPartition]bool{}, map[topicPartition]bool{}, map[topicPartition]error{}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			switch at := (topicPartition{t.Topic, p.Partition}); p.ErrorCode {
			case 0:
				elected[at] = true
			case kerr.ElectionNotNeeded.Code:
				needless[at] = true
			default:
				failed[at] = exception(p.ErrorCode, p.ErrorMessage)
			}
		}
	}
	if len(elected) > 0 {
		c.printf("Successfully completed leader election (%s) for partitions %s\n", kind,
			joined(sortedPartitions(elected), ", "))
	}
	if len(needless) > 0 {
		c.printf("Valid replica already elected for partitions %s\n", joined(sortedPartitions(needless), ", "))
	}
	for _, at := range sortedPartitions(failed) {
		c.printf("Error completing leader election (%s) for partition: %s: %v\n", kind, at, failed[at])
	}
	if len(failed) > 0 {
		return javaException{class: adminCommandFailed, message: fmt.Sprintf("%d replica(s) could not be elected: %v",
			len(failed), failed[sortedPartitions(failed)[0]])}
	}
	return nil
}
