package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

// assignments maps partitions to their replica lists.
type assignments map[topicPartition][]int32

func (a assignments) topics() []string { return mapkeys.Sorted(byTopic(sortedPartitions(a))) }

func (a assignments) brokers() []int32 {
	all := map[int32]bool{}
	for _, replicas := range a {
		for _, id := range replicas {
			all[id] = true
		}
	}
	return slices.Sorted(maps.Keys(all))
}

// anyDir is the log_dirs entry that lets the broker choose the log directory.
const anyDir = "any"

// planFile is the JSON format of a reassignment plan.
type planFile struct {
	Version    int                `json:"version"`
	Partitions []plannedPartition `json:"partitions"`
}

type plannedPartition struct {
	namedPartition
	Replicas []int32  `json:"replicas"`
	Dirs     []string `json:"log_dirs"`
}

// json formats assignments as a JSON reassignment plan, including the log directories that are known.
func (a assignments) json(dirs map[replica]replicaDir) string {
	file := planFile{Version: 1, Partitions: []plannedPartition{}}
	for _, at := range sortedPartitions(a) {
		p := plannedPartition{namedPartition: namedPartition{&at.topic, &at.partition}, Replicas: a[at]}
		for _, id := range a[at] {
			dir := dirs[replica{at, id}].current
			if dir == "" {
				dir = anyDir
			}
			p.Dirs = append(p.Dirs, dir)
		}
		file.Partitions = append(file.Partitions, p)
	}
	return jsonText(file)
}

// plan is the target assignment of partitions.
type plan struct {
	replicas assignments
	dirs     map[replica]string // target log directories, omitting anyDir
	named    []topicPartition   // in file order
}

// plan reads --reassignment-json-file.
func (c *call) plan() (plan, error) {
	p, file := plan{replicas: assignments{}, dirs: map[replica]string{}}, planFile{Version: 1}
	if err := c.readPlan("reassignment-json-file", &file); err != nil {
		return p, err
	}
	if file.Version != 1 {
		return p, fmt.Errorf("Not supported version field value %d", file.Version)
	}
	for _, given := range file.Partitions {
		at, err := given.topicPartition()
		switch {
		case err != nil:
			return p, err
		case given.Replicas == nil:
			return p, fmt.Errorf("partition %s has no replicas field in --reassignment-json-file", at)
		case given.Dirs != nil && len(given.Dirs) != len(given.Replicas):
			return p, fmt.Errorf("Size of replicas list %s is different from size of log dirs list %s for partition %s",
				javaList(given.Replicas), javaList(given.Dirs), at)
		}
		p.replicas[at], p.named = given.Replicas, append(p.named, at)
		for i, dir := range given.Dirs {
			if dir != anyDir {
				p.dirs[replica{at, given.Replicas[i]}] = dir
			}
		}
	}
	return p, nil
}

// check rejects a plan that cannot be executed.
func (p plan) check() error {
	if len(p.named) == 0 {
		return errors.New("Partition reassignment list cannot be empty")
	}
	if repeated := duplicates(p.named); len(repeated) > 0 {
		return fmt.Errorf("Partition reassignment contains duplicate topic partitions: %s", joined(repeated, ","))
	}
	var faults []string
	for _, at := range p.named {
		if len(p.replicas[at]) == 0 {
			return errors.New("Partition replica list cannot be empty")
		}
		if repeated := duplicates(p.replicas[at]); len(repeated) > 0 {
			faults = append(faults, fmt.Sprintf("%s contains multiple entries for %s", at, joined(repeated, ",")))
		}
	}
	if len(faults) > 0 {
		return fmt.Errorf("Partition replica lists may not contain duplicate entries: %s", strings.Join(faults, ". "))
	}
	return nil
}

// topicsToMove reads --topics-to-move-json-file.
func (c *call) topicsToMove() (topics []string, err error) {
	file := struct {
		Version int              `json:"version"`
		Topics  []namedPartition `json:"topics"`
	}{Version: 1}
	if err := c.readPlan("topics-to-move-json-file", &file); err != nil {
		return nil, err
	}
	if file.Version != 1 {
		return nil, fmt.Errorf("Not supported version field value %d", file.Version)
	}
	for _, t := range file.Topics {
		if t.Topic == nil {
			return nil, errors.New("each topic in the file needs a \"topic\" field")
		}
		topics = append(topics, *t.Topic)
	}
	if repeated := duplicates(topics); len(repeated) > 0 {
		return nil, fmt.Errorf("List of topics to reassign contains duplicate entries: %s", javaList(repeated))
	}
	return topics, nil
}

func (c *call) proposeMoves() error {
	ids, err := c.brokerList()
	if err != nil {
		return err
	}
	if repeated := duplicates(ids); len(repeated) > 0 {
		return fmt.Errorf("Broker list contains duplicate entries: %s", javaList(repeated))
	}
	topics, err := c.topicsToMove()
	if err != nil {
		return err
	}
	current, missing, err := c.replicasOf(topics)
	if err != nil {
		return err
	}
	if len(missing) > 0 {
		return unknownPartitionError("Topic %s not found.", missing[0])
	}
	brokers, err := c.admin.ListBrokers(c.ctx)
	if err != nil {
		return err
	}
	racks, err := c.racksOf(slices.DeleteFunc(brokers, func(b kadm.BrokerDetail) bool {
		return !slices.Contains(ids, b.NodeID)
	}))
	if err != nil {
		return err
	}
	proposed, err := propose(current, racks)
	if err != nil {
		return err
	}
	dirs, err := c.replicaDirs(current.brokers(), topics)
	if err != nil {
		return err
	}
	c.printf("Current partition replica assignment\n%s\n\nProposed partition reassignment configuration\n%s\n",
		current.json(dirs), proposed.json(nil))
	return nil
}

// racksOf returns the rack of each broker, or "" if racks are ignored.
func (c *call) racksOf(brokers kadm.BrokerDetails) (map[int32]string, error) {
	racks, known := map[int32]string{}, 0
	for _, b := range brokers {
		racks[b.NodeID] = ""
		if b.Rack != nil && !c.has("disable-rack-aware") {
			racks[b.NodeID] = *b.Rack
			known++
		}
	}
	if known > 0 && known < len(brokers) {
		return nil, errors.New("Not all brokers have rack information. Add --disable-rack-aware in command line to make " +
			"replica assignment without rack information.")
	}
	return racks, nil
}

// propose assigns partitions to brokers from scratch, keeping their replication factors. Leaders are assigned
// round-robin. Each follower goes to a rack with the fewest replicas of the partition, and within that rack to the
// broker with the fewest replicas.
func propose(current assignments, racks map[int32]string) (assignments, error) {
	brokers := slices.Sorted(maps.Keys(racks))
	partitions := sortedPartitions(current)
	proposed, load := assignments{}, map[int32]int{}
	for i, at := range partitions {
		if n := len(current[at]); n > len(brokers) {
			return nil, fmt.Errorf("The target replication factor of %d cannot be reached because only %d broker(s) are "+
				"registered or some brokers have all their log directories cordoned.", n, len(brokers))
		}
		proposed[at] = []int32{brokers[i%len(brokers)]}
		load[proposed[at][0]]++
	}

	for i, at := range partitions {
		inRack := map[string]int{racks[proposed[at][0]]: 1}
		isBetter := func(a, b int32) bool {
			return cmp.Or(cmp.Compare(inRack[racks[a]], inRack[racks[b]]), cmp.Compare(load[a], load[b])) < 0
		}
		for len(proposed[at]) < len(current[at]) {
			best := int32(-1)
			for step := range brokers {
				// Vary the broker at which the search starts, so that partitions with the same leader do not all fail over to the
				// same follower.
				id := brokers[(i+1+i/len(brokers)+step)%len(brokers)]
				if slices.Contains(proposed[at], id) {
					continue
				}
				if best < 0 || isBetter(id, best) {
					best = id
				}
			}
			proposed[at] = append(proposed[at], best)
			inRack[racks[best]]++
			load[best]++
		}
	}
	return proposed, nil
}
