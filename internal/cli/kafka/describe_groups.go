package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/cli/lookup"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// group fetches the description of a group. Its errors have the same wording as in Kafka's tool.
func (c *call) group(name string) (lookup.Group, error) {
	found, err := c.groups([]string{name})
	if err != nil {
		return lookup.Group{}, err
	}
	return found[name], c.groupError(found[name])
}

// groups fetches the descriptions of groups. The caller must check each with groupError.
func (c *call) groups(names []string) (map[string]lookup.Group, error) {
	if slices.Contains(names, "") {
		return nil, exception(kerr.InvalidGroupID.Code, new("The group id is invalid."))
	}
	return lookup.DescribeGroups(c.ctx, c.admin, names)
}

func (c *call) groupError(g lookup.Group) error {
	if errors.Is(g.Err, kerr.GroupIDNotFound) {
		return exception(kerr.GroupIDNotFound.Code, new(c.missingGroupMessage(g.Name)))
	}
	return g.Err
}

// epochIn formats the epoch of a group or member, or "-" for the classic protocol.
func epochIn(g lookup.Group, epoch int32) string {
	if g.Classic {
		return "-"
	}
	return strconv.Itoa(int(epoch))
}

// missingGroupMessage returns the broker's message for a group that does not exist or is of another type.
func (c *call) missingGroupMessage(name string) string {
	request := kmsg.NewPtrConsumerGroupDescribeRequest()
	request.Groups = []string{name}
	response, err := request.RequestWith(c.ctx, c.client)
	if err == nil && len(response.Groups) == 1 && response.Groups[0].ErrorMessage != nil {
		return *response.Groups[0].ErrorMessage
	}
	return "Group " + name + " not found."
}

func (c *call) describeGroups() error {
	names, err := c.selectedGroups()
	if err != nil {
		return err
	}
	return c.describeInBatches(names, lookup.MaxGroupsPerRequest)
}

func (c *call) describeInBatches(names []string, size int) error {
	for some := range slices.Chunk(names, size) {
		if err := c.describeBatch(some); err != nil {
			return err
		}
	}
	return nil
}

// describeBatch describes several groups with as many requests as one.
func (c *call) describeBatch(names []string) error {
	found, err := c.groups(names)
	var offsets groupOffsets
	if err == nil && !c.has("members") && !c.has("state") {
		offsets = c.offsetsOf(found)
	}
	if cmp.Or(err, offsets.endsErr) != nil && len(names) > 1 {
		// One group or topic can fail a whole request. The groups before it are still to be printed.
		return c.describeInBatches(names, 1)
	}
	if err != nil {
		return err
	}

	for _, name := range names {
		g := found[name]
		if err := c.groupError(g); err != nil {
			return err
		}
		switch g.State {
		case "Empty":
			fmt.Fprintf(c.Err, "\nConsumer group '%s' has no active members.\n", name)
		case "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling":
			fmt.Fprintf(c.Err, "\nWarning: Consumer group '%s' is rebalancing.\n", name)
		}
		switch {
		case c.has("members"):
			c.printMembers(g)
		case c.has("state"):
			c.printState(g)
		default:
			if err := c.printOffsets(g, offsets); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *call) printState(g lookup.Group) {
	coordinator := fmt.Sprintf("%s:%d  (%d)", g.Coordinator.Host, g.Coordinator.Port, g.Coordinator.NodeID)
	width := max(25, len(coordinator))
	if c.has("verbose") {
		c.printf("\n%-*s %-*s %-20s %-20s %-15s %-25s %s\n", max(columnWidth, len(g.Name)), "GROUP", width,
			"COORDINATOR (ID)",
			"ASSIGNMENT-STRATEGY", "STATE", "GROUP-EPOCH", "TARGET-ASSIGNMENT-EPOCH", "#MEMBERS")
		c.printf("%-*s %-*s %-20s %-20s %-15s %-25s %d\n", columnWidth, g.Name, width, coordinator, cmp.Or(g.Assignor, "-"),
			g.State, epochIn(g, g.Epoch), epochIn(g, g.TargetEpoch), len(g.Members))
		return
	}
	c.printf("\n%-*s %-*s %-20s %-20s %s\n", max(columnWidth, len(g.Name)), "GROUP", width, "COORDINATOR (ID)",
		"ASSIGNMENT-STRATEGY", "STATE", "#MEMBERS")
	c.printf("%-*s %-*s %-20s %-20s %d\n", columnWidth, g.Name, width, coordinator, cmp.Or(g.Assignor, "-"), g.State,
		len(g.Members))
}

func (c *call) printMembers(g lookup.Group) {
	group, id, instance, host, client := columnWidth, columnWidth, 0, columnWidth, columnWidth
	for _, m := range g.Members {
		group, id, host, client = max(group, len(g.Name)), max(id, len(m.ID)), max(host, len(m.Host)),
			max(client, len(m.Client))
		if m.Instance != "" {
			instance = max(17, len(m.Instance), instance)
		}
	}
	row := func(name, member, static, at, of, partitions string) {
		c.printf("%-*s %-*s ", group, name, id, member)
		if instance > 0 {
			c.printf("%-*s ", instance, static)
		}
		c.printf("%-*s %-*s %-15s ", host, at, client, of, partitions)
	}
	c.printf("\n")
	row("GROUP", "CONSUMER-ID", "GROUP-INSTANCE-ID", "HOST", "CLIENT-ID", "#PARTITIONS")
	if c.has("verbose") {
		c.printf("%-15s %-20s %-15s %-20s", "CURRENT-EPOCH", "CURRENT-ASSIGNMENT", "TARGET-EPOCH", "TARGET-ASSIGNMENT")
	}
	c.printf("\n")
	for _, m := range g.Members {
		count := 0
		for _, partitions := range m.Has {
			count += len(partitions)
		}
		row(g.Name, m.ID, m.Instance, m.Host, m.Client, strconv.Itoa(count))
		if c.has("verbose") {
			c.printf("%-15s %-20s %-15s %-20s", epochIn(g, m.Epoch), formatAssignment(m.Has), epochIn(g, g.TargetEpoch),
				formatAssignment(m.Target))
		}
		c.printf("\n")
	}
}

// formatAssignment formats partitions as orders:0,1;users:2, or "-" if there are none.
func formatAssignment(set kadm.TopicsSet) string {
	var all []string
	for _, t := range set.Sorted() {
		all = append(all, t.Topic+":"+kafkaclient.IDs(t.Partitions))
	}
	return cmp.Or(strings.Join(all, ";"), "-")
}

// groupOffsets holds the committed offsets of groups, and the end offsets of their topics.
type groupOffsets struct {
	committed lookup.Committed
	ends      kadm.ListedOffsets
	endsErr   error
}

func (c *call) offsetsOf(groups map[string]lookup.Group) groupOffsets {
	names := slices.DeleteFunc(mapkeys.Sorted(groups), func(name string) bool { return groups[name].Err != nil })
	o := groupOffsets{committed: lookup.FetchCommitted(c.ctx, c.admin, names)}
	var topics []string
	for _, name := range names {
		committed, _ := o.committed.Of(name) // printOffsets returns the error
		topics = append(topics, mapkeys.Sorted(groups[name].Owners(committed))...)
	}
	if len(topics) > 0 {
		o.ends, o.endsErr = lookup.ErrorsByPartition(c.admin.ListEndOffsets(c.ctx, distinct(topics)...))
	}
	return o
}

func (c *call) printOffsets(g lookup.Group, offsets groupOffsets) error {
	committed, err := offsets.committed.Of(g.Name)
	owners := g.Owners(committed)
	if err != nil || len(owners) == 0 {
		return err
	}
	if offsets.endsErr != nil {
		return offsets.endsErr
	}
	groupWidth, topicWidth, idWidth, hostWidth := max(columnWidth, len(g.Name)), columnWidth, columnWidth, columnWidth
	rows := map[topicPartition]lookup.Member{}
	for topic, partitions := range owners {
		for p, m := range partitions {
			rows[topicPartition{topic, p}] = m
			topicWidth, idWidth, hostWidth = max(topicWidth, len(topic)), max(idWidth, len(m.ID)), max(hostWidth, len(m.Host))
		}
	}
	const line = "%-*s %-*s %-10s %s%-15s %-15s %-15s %-*s %-*s %s\n"
	epoch := func(s string) string {
		if c.has("verbose") {
			return fmt.Sprintf("%-15s ", s)
		}
		return ""
	}
	c.printf("\n"+line, groupWidth, "GROUP", topicWidth, "TOPIC", "PARTITION", epoch("LEADER-EPOCH"), "CURRENT-OFFSET",
		"LOG-END-OFFSET", "LAG", idWidth, "CONSUMER-ID", hostWidth, "HOST", "CLIENT-ID")
	for _, at := range sortedPartitions(rows) {
		current, end, lag, leader := "-", "-", "-", "-"
		o, hasOffset := committed.Lookup(at.topic, at.partition)
		hasOffset = hasOffset && o.At >= 0
		if hasOffset {
			current = strconv.FormatInt(o.At, 10)
			if o.LeaderEpoch >= 0 {
				leader = strconv.Itoa(int(o.LeaderEpoch))
			}
		}
		if e, ok := offsets.ends.Lookup(at.topic, at.partition); ok && e.Err == nil {
			end = strconv.FormatInt(e.Offset, 10)
			if hasOffset {
				lag = strconv.FormatInt(e.Offset-o.At, 10)
			}
		}
		m := rows[at]
		c.printf(line, groupWidth, g.Name, topicWidth, at.topic, strconv.Itoa(int(at.partition)), epoch(leader), current,
			end, lag, idWidth,
			cmp.Or(m.ID, "-"), hostWidth, cmp.Or(m.Host, "-"), cmp.Or(m.Client, "-"))
	}
	return nil
}
