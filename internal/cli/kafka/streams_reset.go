package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/cli/lookup"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func streamsResetTool() tool {
	return tool{"This tool helps to quickly reset an application in order to reprocess its data from scratch. It resets " +
		"the offsets of input topics and deletes the internal topics. Output topics and local state are not changed.",
		slices.Concat(connection, []option{
			{"application-id", "<ID>", "The Kafka Streams application.id."},
			{"input-topics", "<NAME,...>", "Input topics, which are reset to their earliest offsets by default. Repeatable."},
			{"intermediate-topics", "<NAME,...>", "Intermediate topics, which are reset to their latest offsets. Repeatable."},
			{"internal-topics", "<NAME,...>", "Delete only these internal topics. Repeatable."},
			{"to-earliest", "", "Reset to the earliest offset."}, {"to-latest", "", "Reset to the latest offset."},
			{"to-offset", "<OFFSET>", "Reset to this offset."},
			{"shift-by", "<N>", "Shift the offsets by this number, which may be negative."},
			{"to-datetime", "<TIME>", "Reset to the first record at or after a time such as 2026-01-02T03:04:05.000."},
			{"by-duration", "<DURATION>", "Reset to a duration before now, such as PT1H."},
			{"from-file", "<FILE>", "Reset to the offsets in a CSV file of TOPIC,PARTITION,OFFSET."},
			{"force", "", "Remove the group's remaining members."},
			{"dry-run", "", "Only show what would be done."},
			{"config-file", "<FILE>", "Deprecated; use --command-config."},
		}), (*call).resetApplication}
}

func (c *call) resetApplication() error {
	if err := c.need("application-id"); err != nil {
		return err
	}
	if id := c.text("application-id"); id == "" || id != strings.TrimSpace(id) {
		return usageErrorf("Invalid --application-id %q: it must not be empty, or start or end with a space", id)
	}
	ways := slices.DeleteFunc([]string{"to-offset", "to-datetime", "by-duration", "to-earliest", "to-latest", "from-file",
		"shift-by"}, func(way string) bool { return !c.has(way) })
	if len(ways) > 1 {
		return usageErrorf("Option \"[%s]\" can't be used with option \"[%s]\"", ways[0], ways[1])
	}
	if !c.has("bootstrap-server") {
		c.arguments["bootstrap-server"] = []string{"localhost:9092"}
	}
	if err := c.connectAdmin("config-file"); err != nil {
		return err
	}
	if err := c.ensureNoMembers(c.text("application-id")); err != nil {
		return err
	}
	topics, err := c.admin.ListTopics(c.ctx)
	if err != nil {
		return err
	}
	if c.has("dry-run") {
		c.printf("----Dry run displays the actions which will be performed when running Streams Reset Tool----\n")
	}
	internal, problem := c.internalTopics(topics.Names())
	if problem != nil && !c.has("dry-run") {
		return problem // fail before any offset is changed
	}
	complete, err := c.resetInput(topics)
	if err := cmp.Or(err, problem); err != nil {
		return err
	}
	if err := c.deleteInternal(internal); err != nil || complete {
		return err
	}
	return errReported
}

// members returns the members of a classic or consumer group as entries of a LeaveGroup request. The list is empty if
// the group doesn't exist.
func (c *call) members(name string) (all []kmsg.LeaveGroupRequestMember, err error) {
	g, err := lookup.DescribeGroup(c.ctx, c.admin, name)
	if err = cmp.Or(err, g.Err); errors.Is(err, kerr.GroupIDNotFound) {
		return nil, nil
	}
	for _, m := range g.Members {
		leaving := kmsg.LeaveGroupRequestMember{MemberID: m.ID}
		if m.Instance != "" {
			// Identify a static member by its instance ID alone, which matches whatever member ID it currently has.
			leaving = kmsg.LeaveGroupRequestMember{InstanceID: &m.Instance}
		}
		all = append(all, leaving)
	}
	return all, err
}

// ensureNoMembers returns an error if the group has active members. With --force, it removes them instead.
func (c *call) ensureNoMembers(name string) error {
	members, err := c.members(name)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if len(members) == 0 {
		return c.checkInactive(name)
	}
	if !c.has("force") {
		return fmt.Errorf("Consumer group '%s' is still active and has %d members. Make sure to stop all running "+
			"application instances before running the reset tool. You can use option '--force' to remove active members "+
			"from the group.", name, len(members))
	}
	c.printf("Force deleting all active members in the group: %s\n", name)
	if c.has("dry-run") {
		return nil
	}
	request := kmsg.NewPtrLeaveGroupRequest()
	request.Group, request.Members = name, members
	response, err := request.RequestWith(c.ctx, c.client)
	if err != nil {
		return err
	}
	err = exception(response.ErrorCode, nil)
	for _, m := range response.Members {
		// UNKNOWN_MEMBER_ID is not a failure: it means that the member had already left.
		if m.ErrorCode != kerr.UnknownMemberID.Code {
			err = cmp.Or(err, exception(m.ErrorCode, nil))
		}
	}
	return err
}

// checkInactive returns an error if ListGroups shows the group as active. This detects a running streams group, whose
// members DescribeGroup doesn't return. Without this check, the internal topics of a running application would be
// deleted.
func (c *call) checkInactive(name string) error {
	groups, err := c.admin.ListGroups(c.ctx)
	if g, there := groups[name]; there && !slices.Contains([]string{"", "Empty", "Dead"}, g.State) {
		return fmt.Errorf("Group '%s' is still active: it is %s. Make sure to stop all running application instances "+
			"before running the reset tool.", name, g.State)
	}
	return err
}

// topicList returns the topics of an option. An empty or blank value names a topic that doesn't exist, so that it isn't
// mistaken for an absent option.
func (c *call) topicList(option string) []string {
	if topics := c.list(option); len(topics) > 0 || !c.has(option) {
		return topics
	}
	return []string{""}
}

// resetInput resets the group's offsets for the input and intermediate topics. The result complete is true if all of
// these topics exist.
func (c *call) resetInput(topics kadm.TopicDetails) (complete bool, err error) {
	input, between := c.topicList("input-topics"), c.topicList("intermediate-topics")
	if len(between) > 0 {
		c.printf("WARN: `--intermediate-topics` is deprecated and will be removed in a future release\n")
	}
	if len(input)+len(between) == 0 {
		c.printf("No input or intermediate topics specified. Skipping seek.\n")
		return true, nil
	}
	if len(input) > 0 {
		c.printf("Reset-offsets for input topics %s\n", javaList(input))
	}
	if len(between) > 0 {
		c.printf("Seek-to-end for intermediate topics %s\n", javaList(between))
	}
	complete = true
	existing := func(names []string, kind, label string) (there []string) {
		var missing []string
		for _, name := range names {
			if topics.Has(name) {
				there = append(there, name)
			} else {
				missing, complete = append(missing, label+name), false
			}
		}
		if len(missing) > 0 {
			c.printf("Following %s topics are not found, skipping them\n%s\n", kind, strings.Join(missing, "\n"))
		}
		return there
	}
	input, between = existing(input, "input", "Topic: "), existing(between, "intermediate", "Topic:")
	between = slices.DeleteFunc(between, func(name string) bool { return slices.Contains(input, name) })
	if len(input)+len(between) == 0 {
		return complete, nil
	}
	group, offsets := c.text("application-id"), kadm.Offsets{}
	if len(input) > 0 {
		c.printf("Following input topics offsets will be reset to (for consumer group %s)\n", group)
		if offsets, err = c.inputOffsets(input); err != nil {
			return false, err
		}
		for _, o := range offsets.Sorted() {
			c.printf("Topic: %s Partition: %d Offset: %d\n", o.Topic, o.Partition, o.At)
		}
	}
	if len(between) > 0 {
		c.printf("Following intermediate topics offsets will be reset to end (for consumer group %s)\n", group)
		ends, err := requireAllPartitions(c.admin.ListEndOffsets(c.ctx, between...))
		if err != nil {
			return false, err
		}
		for _, o := range ends.Offsets().Sorted() {
			c.printf("Topic: %s\n", o.Topic)
			offsets.AddOffset(o.Topic, o.Partition, o.At, -1)
		}
	}
	if !c.has("dry-run") {
		if err := c.admin.CommitAllOffsets(c.ctx, group, offsets); err != nil {
			return false, err
		}
	}
	c.printf("Done.\n")
	return complete, nil
}

// requireAllPartitions passes a ListOffsets result through, and returns an error if any partition failed.
func requireAllPartitions(listed kadm.ListedOffsets, err error) (kadm.ListedOffsets, error) {
	return listed, cmp.Or(err, listed.Error())
}

// inputOffsets returns the offsets at which the application will resume in its input topics.
func (c *call) inputOffsets(topics []string) (kadm.Offsets, error) {
	starts, err := requireAllPartitions(c.admin.ListStartOffsets(c.ctx, topics...))
	if err != nil {
		return nil, err
	}
	ends, err := requireAllPartitions(c.admin.ListEndOffsets(c.ctx, topics...))
	if err != nil {
		return nil, err
	}
	wanted, exact, err := c.targetInputOffsets(topics, starts, ends)
	if err != nil {
		return nil, err
	}
	offsets := kadm.Offsets{}
	for _, start := range starts.Offsets().Sorted() {
		r, err := lookup.OffsetRange(starts, ends, start.Topic, start.Partition)
		if err != nil {
			return nil, err
		}
		o, named := wanted.Lookup(start.Topic, start.Partition)
		switch {
		case !named:
			return nil, fmt.Errorf("--from-file has no offset for %s", topicPartition{start.Topic, start.Partition})
		case exact:
		case o.At >= r.End:
			c.printf("New offset (%d) is higher than latest offset. Value will be set to %d\n", o.At, r.End)
		case o.At <= start.At:
			c.printf("New offset (%d) is lower than earliest offset. Value will be set to %d\n", o.At, start.At)
		}
		offsets.AddOffset(start.Topic, start.Partition, r.Clamp(o.At), -1)
	}
	return offsets, nil
}

// targetInputOffsets returns the offsets for the selected reset scenario. The result exact is true if the offsets are
// known to be in range.
func (c *call) targetInputOffsets(topics []string, starts, ends kadm.ListedOffsets) (wanted kadm.Offsets, exact bool,
	err error) {
	switch {
	case c.has("to-latest"):
		return ends.Offsets(), true, nil
	case c.has("from-file"):
		rows, err := c.offsetRows()
		if err != nil {
			return nil, false, err
		}
		wanted, err = offsetsOfRows(rows, c.text("application-id"))
		return wanted, false, err
	case c.has("to-datetime") || c.has("by-duration"):
		since, err := c.resetTime()
		if err != nil {
			return nil, false, err
		}
		found, err := requireAllPartitions(c.admin.ListOffsetsAfterMilli(c.ctx, since.UnixMilli(), topics...))
		for _, o := range found.Offsets().Sorted() {
			if found[o.Topic][o.Partition].Timestamp < 0 && err == nil {
				c.printf("Partition %d from topic %s is empty, without a committed record. Falling back to latest known "+
					"offset.\n", o.Partition, o.Topic)
			}
		}
		return found.Offsets(), true, err
	case c.has("to-offset") || c.has("shift-by"):
		to, err := c.relativeTarget()
		if err != nil {
			return nil, false, err
		}
		var committed kadm.OffsetResponses
		if c.has("shift-by") {
			committed, err = lookup.CommittedOffsets(c.ctx, c.admin, c.text("application-id"))
		}
		wanted = kadm.Offsets{}
		ends.Each(func(o kadm.ListedOffset) {
			at, _ := currentOffset(committed, ends, o.Topic, o.Partition)
			wanted.AddOffset(o.Topic, o.Partition, to(at), -1)
		})
		return wanted, false, err
	}
	return starts.Offsets(), true, nil
}

// internalTopics returns the application's internal topics that are to be deleted.
func (c *call) internalTopics(all []string) ([]string, error) {
	form := regexp.MustCompile(`-(changelog|repartition|subscription-(registration|response)-topic|` +
		`KTABLE-FK-JOIN-SUBSCRIPTION-(REGISTRATION|RESPONSE)-\d+-topic)$`)
	users := slices.Concat(c.list("input-topics"), c.list("intermediate-topics"))
	inferred := slices.DeleteFunc(all, func(name string) bool {
		return !strings.HasPrefix(name, c.text("application-id")+"-") || !form.MatchString(name) ||
			slices.Contains(users, name)
	})
	if !c.has("internal-topics") {
		return inferred, nil
	}

	named := c.topicList("internal-topics")
	if slices.ContainsFunc(named, func(name string) bool { return !slices.Contains(inferred, name) }) {
		return nil, errors.New("Invalid topic specified in the --internal-topics option. Ensure that the topics specified " +
			"are all internal topics. Do a dry run without the --internal-topics option to see the list of all internal " +
			"topics that can be deleted.")
	}
	return distinct(named), nil
}

func (c *call) deleteInternal(topics []string) error {
	how := "inferred"
	if c.has("internal-topics") {
		how = "specified"
	}
	c.printf("Deleting %s internal topics %s\n", how, javaList(topics))
	if len(topics) > 0 && !c.has("dry-run") {
		results, err := c.admin.DeleteTopics(c.ctx, topics...)
		if err = cmp.Or(err, results.Error()); err != nil {
			return fmt.Errorf("Encountered an error deleting one or more topics: %w", err)
		}
	}
	c.printf("Done.\n")
	return nil
}
