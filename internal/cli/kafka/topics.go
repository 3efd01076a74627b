package kafka

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

func topicsTool() tool {
	return tool{"This tool helps to create, delete, describe, or change a topic.", slices.Concat(connection, []option{
		{"list", "", "List all topics."},
		{"create", "", "Create a topic."},
		{"describe", "", "Show partitions and configs."},
		{"alter", "", "Add partitions."},
		{"delete", "", "Delete topics."},
		{"topic", "<NAME>", "Topic name. Except with --create, it can be a regular expression."},
		{"topic-id", "<ID>", "The topic to describe, by its ID."},
		{"partitions", "<N>", "Number of partitions; the cluster's default if omitted."},
		{"replication-factor", "<N>", "Replication factor; the cluster's default if omitted."},
		{"replica-assignment", "<1:2,2:3>", "Manual replica assignment: the broker IDs of each partition."},
		{"config", "<NAME=VALUE>", "A config of the new topic. Repeatable."},
		{"delete-config", "<NAME>", "No longer supported: see kafka-configs. Repeatable."},
		{"if-exists", "", "Do nothing if there is no such topic."},
		{"if-not-exists", "", "Do nothing if the topic exists."},
		{"exclude-internal", "", "Omit internal topics."},
		{"under-replicated-partitions", "", "Show only under-replicated partitions."},
		{"unavailable-partitions", "", "Show only partitions without a leader."},
		{"under-min-isr-partitions", "", "Show only partitions with fewer replicas in sync than min.insync.replicas."},
		{"at-min-isr-partitions", "", "Show only partitions with exactly min.insync.replicas replicas in sync."},
		{"topics-with-overrides", "", "Show only topics with config overrides."},
		{"partition-size-limit-per-response", "<N>", ignored},
	}), func(c *call) error {
		action, err := c.oneAction("list", "describe", "create", "alter", "delete")
		if err != nil {
			return err
		}
		if action != "list" && action != "describe" {
			if err := c.need("topic"); err != nil {
				return err
			}
		}
		if err := c.needOne("topic"); err != nil {
			return err
		}
		if err := c.validateTopicOptions(action); err != nil {
			return err
		}
		if err = c.connectAdmin(); errors.Is(err, fs.ErrNotExist) {
			return err // Kafka's tool reads its files before it executes the command
		}
		if err == nil {
			err = map[string]func() error{"create": c.createTopic, "list": c.listTopics, "describe": c.describeTopics,
				"alter": c.alterTopics, "delete": c.deleteTopics}[action]()
		}
		if u := (usage{}); err == nil || errors.As(err, &u) {
			return err
		}
		c.printf("Error while executing topic command : %s\n", formatMessage(err))
		return err
	}}
}

// validateTopicOptions rejects options that belong to a different action and would have no effect.
func (c *call) validateTopicOptions(action string) error {
	altersConfigs := action == "alter" && c.has("zookeeper")
	if action == "alter" && c.has("config") && !altersConfigs {
		return usageErrorf("Option combination \"[[bootstrap-server], [config]]\" can't be used with option \"[alter]\" " +
			"(To alter topic configurations, the kafka-configs tool can be used.)")
	}
	belongs := map[string]string{"config": "create", "partitions": "create alter", "replication-factor": "create",
		"replica-assignment": "create alter", "if-exists": "alter delete describe", "if-not-exists": "create",
		"exclude-internal": "list describe", "under-replicated-partitions": "describe", "unavailable-partitions": "describe",
		"under-min-isr-partitions": "describe", "at-min-isr-partitions": "describe", "topics-with-overrides": "describe"}
	if altersConfigs {
		delete(belongs, "config")
	}
	for _, name := range mapkeys.Sorted(belongs) {
		if c.has(name) && !strings.Contains(belongs[name], action) {
			return usageErrorf("Option \"[%s]\" can't be used with option \"[%s]\"", name, action)
		}
	}
	return nil
}

func (c *call) createTopic() error {
	name := c.text("topic")
	request := kmsg.NewPtrCreateTopicsRequest()
	request.TimeoutMillis = int32(adminTimeout.Milliseconds())
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic = name
	partitions, err := c.int32("partitions", -1)
	if err != nil {
		return err
	}
	replicas, err := c.number("replication-factor", -1)
	if err != nil {
		return err
	}
	switch {
	case name == "":
		return exception(kerr.InvalidTopicException.Code, new("The given topic name '' cannot be represented in a request."))
	case c.has("partitions") && partitions < 1:
		return illegalArgumentf("The partitions must be greater than 0")
	case c.has("replication-factor") && (replicas < 1 || replicas > math.MaxInt16):
		return illegalArgumentf("The replication factor must be between 1 and 32767 inclusive")
	}
	t.NumPartitions, t.ReplicationFactor = partitions, int16(replicas)
	if c.has("replica-assignment") {
		if c.has("partitions") || c.has("replication-factor") {
			return usageErrorf("Option \"[replica-assignment]\" can't be used with option \"[partitions]\"")
		}
		if t.ReplicaAssignment, err = assignment(c.text("replica-assignment")); err != nil {
			return err
		}
		t.NumPartitions, t.ReplicationFactor = -1, -1
	}
	settings := map[string]string{}
	for _, given := range c.arguments["config"] {
		name, value, _ := strings.Cut(given, "=")
		if value == "" || strings.Contains(value, "=") {
			return illegalArgumentf(`requirement failed: Invalid topic config: all configs to be added must be in the ` +
				`format "key=val".`)
		}
		settings[strings.TrimSpace(name)] = strings.TrimSpace(value)
	}
	for _, name := range mapkeys.Sorted(settings) {
		setting := kmsg.NewCreateTopicsRequestTopicConfig()
		value := settings[name]
		setting.Name, setting.Value = name, &value
		t.Configs = append(t.Configs, setting)
	}
	if strings.ContainsAny(name, "._") {
		c.printf("WARNING: Due to limitations in metric names, topics with a period ('.') or underscore ('_') could " +
			"collide. To avoid issues it is best to use either, but not both.\n")
	}
	request.Topics = append(request.Topics, t)
	response, err := request.RequestWith(c.ctx, c.client)
	if err != nil {
		return err
	}
	result := response.Topics[0]
	switch err := exception(result.ErrorCode, result.ErrorMessage); {
	case errors.Is(err, kerr.TopicAlreadyExists) && c.has("if-not-exists"):
		return nil
	case errors.Is(err, kerr.InvalidConfig) && strings.HasPrefix(formatMessage(err), "Invalid value "):
		// Kafka's tool parses the values itself.
		return javaException{"org.apache.kafka.common.config.ConfigException", formatMessage(err), err}
	case err != nil:
		return err
	}
	c.printf("Created topic %s.\n", name)
	return nil
}

// assignment parses a replica assignment such as 1:2,2:3.
func assignment(s string) (all []kmsg.CreateTopicsRequestTopicReplicaAssignment, err error) {
	for i, partition := range strings.Split(s, ",") {
		a := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		a.Partition = int32(i)
		for id := range strings.SplitSeq(partition, ":") {
			n, err := strconv.ParseInt(strings.TrimSpace(id), 10, 32)
			if err != nil {
				return nil, usageErrorf("%q is not a broker ID", id)
			}
			if slices.Contains(a.Replicas, int32(n)) {
				return nil, javaException{class: adminCommandFailed,
					message: fmt.Sprintf("Partition replica lists may not contain duplicate entries: %d", n)}
			}
			a.Replicas = append(a.Replicas, int32(n))
		}
		all = append(all, a)
	}
	return all, nil
}

// matchingTopics returns the topics that match --topic and --topic-id, sorted by name.
func (c *call) matchingTopics() ([]kadm.TopicDetail, error) {
	all, err := c.admin.ListTopicsWithInternal(c.ctx)
	if err != nil {
		return nil, err
	}
	wanted, err := c.topicPattern()
	if err != nil {
		return nil, err
	}
	if id := c.text("topic-id"); id != "" {
		if c.has("describe") || c.has("list") {
			wanted = anyTopic() // the ID takes precedence, except for a change
		}
		if decoded, _ := base64.RawURLEncoding.DecodeString(id); len(decoded) != len(kadm.TopicID{}) {
			return nil, fmt.Errorf("Input string `%s` decoded as %d bytes, which is not equal to the expected 16 bytes of a "+
				"base64-encoded UUID", id, len(decoded))
		}
	}

	var found []kadm.TopicDetail
	for _, t := range all.Sorted() {
		if wanted.MatchString(t.Topic) && (!c.has("exclude-internal") || !t.IsInternal) &&
			(!c.has("topic-id") || topicID(t.ID) == c.text("topic-id")) {
			found = append(found, t)
		}
	}
	switch {
	case len(found) > 0 || c.has("if-exists"):
	case c.has("topic-id"):
		return nil, illegalArgumentf("TopicId '%s' does not exist as expected", c.text("topic-id"))
	case !c.has("topic") || c.has("list"):
	case c.text("topic") == "":
		fmt.Fprintln(c.Err, "--topic is empty, so it selects no topic") // Kafka's tool exits with 0 too
	default:
		return nil, illegalArgumentf("Topic '%s' does not exist as expected", c.text("topic"))
	}
	return found, nil
}

// topicPattern compiles --topic. Without the option, it matches all topics.
func (c *call) topicPattern() (*regexp.Regexp, error) {
	if !c.has("topic") {
		return anyTopic(), nil
	}
	return pattern(c.text("topic"))
}

func anyTopic() *regexp.Regexp { return regexp.MustCompile("") }

// pattern compiles a list of topic names or regular expressions. Each expression must match the whole topic name, so
// an empty one, as from an unset shell variable, matches no topic. Spaces and surrounding quotes are ignored.
func pattern(s string) (*regexp.Regexp, error) {
	s = strings.Trim(strings.NewReplacer(",", "|", " ", "").Replace(strings.TrimSpace(s)), `"'`)
	e, err := regexp.Compile("^(?:" + s + ")$")
	if err != nil {
		return nil, usageErrorf("%s is an invalid regex.", s)
	}
	return e, nil
}

func topicID(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

func (c *call) listTopics() error {
	found, err := c.matchingTopics()
	if err != nil {
		return err
	}
	var names []string
	for _, t := range found {
		names = append(names, t.Topic)
	}
	// Like Kafka's tool, print an empty line if there are no topics.
	c.printf("%s\n", strings.Join(names, "\n"))
	return nil
}

func (c *call) alterTopics() error {
	hasConfigs := c.has("config") || c.has("delete-config")
	if c.has("zookeeper") && hasConfigs {
		if err := c.alterTopicConfigs(); err != nil || !c.has("partitions") {
			return err
		}
	}
	return c.addPartitions()
}

func (c *call) addPartitions() error {
	if err := c.need("partitions"); err != nil {
		return err
	}
	wanted, err := c.int32("partitions", 0)
	if err != nil {
		return err
	}
	found, err := c.matchingTopics()
	if err != nil || len(found) == 0 {
		return err
	}
	request := kmsg.NewPtrCreatePartitionsRequest()
	request.TimeoutMillis = int32(adminTimeout.Milliseconds())
	for _, t := range found {
		one := kmsg.NewCreatePartitionsRequestTopic()
		one.Topic, one.Count = t.Topic, wanted
		if c.has("replica-assignment") {
			brokers, err := assignment(c.text("replica-assignment"))
			if err != nil {
				return err
			}
			for _, a := range brokers[min(len(t.Partitions), len(brokers)):] { // skip the existing partitions
				added := kmsg.NewCreatePartitionsRequestTopicAssignment()
				added.Replicas = a.Replicas
				one.Assignment = append(one.Assignment, added)
			}
		}
		request.Topics = append(request.Topics, one)
	}
	response, err := request.RequestWith(c.ctx, c.client)
	if err != nil {
		return err
	}
	for _, t := range response.Topics {
		if err := exception(t.ErrorCode, t.ErrorMessage); err != nil {
			return err
		}
	}
	return nil
}

func (c *call) deleteTopics() error {
	found, err := c.matchingTopics()
	if err != nil || len(found) == 0 {
		return err
	}
	var names []string
	for _, t := range found {
		names = append(names, t.Topic)
	}
	responses, err := c.admin.DeleteTopics(c.ctx, names...)
	if err != nil {
		return err
	}
	for _, r := range responses.Sorted() {
		if r.Err != nil {
			return exceptionOf(r.Err, r.ErrMessage)
		}
	}
	return nil
}
