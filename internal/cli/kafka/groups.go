package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

func groupsTool() tool {
	return tool{"This tool helps to list all consumer groups, describe a consumer group, delete consumer group info, or " +
		"reset consumer group offsets.", slices.Concat(connection, []option{
		{"list", "", "List all groups."},
		{"describe", "", "Show a group's offsets, members or state."},
		{"delete", "", "Delete inactive groups."},
		{"reset-offsets", "", "Reset the offsets of an inactive group. Without --execute, this is a dry run."},
		{"delete-offsets", "", "Delete a group's committed offsets for the given topics."},
		{"validate-regex", "<EXPRESSION>", "Validate a regular expression for a subscription."},
		{"group", "<NAME>", "The group. Repeatable."},
		{"all-groups", "", "All groups."},
		{"topic", "<NAME[:0,1]>", "A topic, or some of its partitions. Repeatable."},
		{"all-topics", "", "All topics that the group has offsets for."},
		{"members", "", "Show the members."},
		{"offsets", "", "Show the offsets; this is the default."},
		{"state", "[STATE,...]", "Show the group state. With a value, list only groups in these states."},
		{"type", "[TYPE,...]", "Show the group type. With a value, list only groups of these types."},
		{"verbose", "", "Show additional columns."},
		{"execute", "", "Commit the new offsets."},
		{"dry-run", "", "Only print the new offsets."},
		{"export", "", "Print the new offsets as CSV, in the format of --from-file."},
		{"to-earliest", "", "Reset to the earliest offset."},
		{"to-latest", "", "Reset to the latest offset."},
		{"to-current", "", "Reset to the committed offsets."},
		{"to-offset", "<OFFSET>", "Reset to this offset."},
		{"shift-by", "<N>", "Shift the offsets by this number, which may be negative."},
		{"to-datetime", "<TIME>", "Reset to the first record at or after a time such as 2026-01-02T03:04:05.000."},
		{"by-duration", "<DURATION>", "Reset to a duration before now, such as PT1H."},
		{"from-file", "<FILE>", "Reset to the offsets in a CSV file of TOPIC,PARTITION,OFFSET."},
		{"timeout", "<MS>", ignored}, {"new-consumer", "", ignored},
	}), func(c *call) error {
		action, err := c.oneAction("list", "describe", "delete", "reset-offsets", "delete-offsets", "validate-regex")
		if err != nil {
			return err
		}
		if action != "list" && action != "validate-regex" && !c.has("group") && !c.has("all-groups") {
			return usageErrorf("Option [%s] takes one of these options: [all-groups], [group]", action)
		}
		if err := c.validateGroupOptions(action); err != nil {
			return err
		}
		if action == "validate-regex" {
			return c.validateExpression()
		}
		if err := c.connectAdmin(); err != nil {
			return err
		}
		switch action {
		case "list":
			err = c.listGroups()
		case "describe":
			err = c.describeGroups()
		case "delete":
			err = c.deleteGroups()
		case "reset-offsets":
			err = c.resetOffsets()
		case "delete-offsets":
			err = c.deleteOffsets()
		}
		if u := (usage{}); err == nil || errors.As(err, &u) || errors.Is(err, errReported) {
			return err
		}
		c.printf("\nError: Executing consumer group command failed due to %s\n", formatException(err))
		fmt.Fprintln(c.Err, formatException(err))
		return nil // Kafka's tool exits with 0 after this error too
	}}
}

// validateGroupOptions rejects mutually exclusive options, and unknown group states and types.
func (c *call) validateGroupOptions(action string) error {
	changes := action == "delete" || action == "delete-offsets" || action == "reset-offsets"
	for _, filter := range []string{"state", "type"} {
		if changes && c.has(filter) {
			return usageErrorf("Option \"[%s]\" can't be used with option \"[%s]\": it selects groups only for --list",
				filter, action)
		}
	}
	for _, pair := range [][2]string{{"group", "all-groups"}, {"members", "state"}, {"offsets", "state"},
		{"offsets", "members"}, {"execute", "dry-run"}} {
		if c.has(pair[0]) && c.has(pair[1]) {
			return usageErrorf("Option \"[%s]\" can't be used with option \"[%s]\"", pair[0], pair[1])
		}
	}
	if c.has("delete-offsets") {
		if err := cmp.Or(c.need("group"), c.needOne("group")); err != nil {
			return err
		}
	}
	if c.has("delete") && (c.has("topic") || c.has("all-topics")) {
		return usageErrorf("The consumer does not support topic-specific offset deletion from a consumer group.")
	}
	for _, s := range c.list("state") {
		if !slices.Contains(states, stateName(s)) {
			return usageErrorf("Invalid state list '%s'. Valid states are: %s", c.text("state"), strings.Join(states, ", "))
		}
	}
	for _, t := range c.list("type") {
		if !strings.EqualFold(t, "classic") && !strings.EqualFold(t, "consumer") {
			return usageErrorf("Invalid types list '%s'. Valid types are: Consumer, Classic", c.text("type"))
		}
	}
	return nil
}

func (c *call) validateExpression() error {
	if _, err := regexp.Compile(c.text("validate-regex")); err != nil {
		why := err.Error()
		if e := (*syntax.Error)(nil); errors.As(err, &e) {
			why = string(e.Code)
		}
		c.printf("The regular expression `%s` is invalid: %s.\n", c.text("validate-regex"), why)
		return nil
	}
	c.printf("The regular expression `%s` is valid.\n", c.text("validate-regex"))
	return nil
}

// consumerGroups lists the classic and consumer groups, sorted by name.
func (c *call) consumerGroups(states, types []string) ([]kadm.ListedGroup, map[string]string, error) {
	kinds := map[string]string{}
	var found []kadm.ListedGroup
	for _, kind := range []string{"Classic", "Consumer"} {
		if len(types) > 0 && !slices.ContainsFunc(types, func(t string) bool { return strings.EqualFold(t, kind) }) {
			continue
		}
		listed, err := c.admin.ListGroupsByType(c.ctx, []string{strings.ToLower(kind)}, states...)
		if err != nil {
			return nil, nil, err
		}
		for _, g := range listed.Sorted() {
			// Before Kafka 3.8, brokers ignore the type and list all groups each time. All of those are classic.
			isOfKind := strings.EqualFold(cmp.Or(g.GroupType, "classic"), kind)
			isConsumerGroup := g.ProtocolType == "consumer" || g.ProtocolType == ""
			if isOfKind && isConsumerGroup {
				found, kinds[g.Group] = append(found, g), kind
			}
		}
	}
	slices.SortFunc(found, func(a, b kadm.ListedGroup) int { return strings.Compare(a.Group, b.Group) })
	return found, kinds, nil
}

func (c *call) listGroups() error {
	var states []string
	for _, s := range c.list("state") {
		states = append(states, stateName(s))
	}
	found, kinds, err := c.consumerGroups(states, c.list("type"))
	if err != nil {
		return err
	}
	width := columnWidth
	for _, g := range found {
		width = max(width, len(g.Group))
	}
	width += 10 // the same padding as in Kafka's tool
	switch {
	case c.has("type") && c.has("state"):
		c.printf("%-*s %-20s %-20s\n", width, "GROUP", "TYPE", "STATE")
	case c.has("type"):
		c.printf("%-*s %-20s\n", width, "GROUP", "TYPE")
	case c.has("state"):
		c.printf("%-*s %-20s\n", width, "GROUP", "STATE")
	}
	for _, g := range found {
		switch {
		case c.has("type") && c.has("state"):
			c.printf("%-*s %-20s %-20s\n", width, g.Group, kinds[g.Group], g.State)
		case c.has("type"):
			c.printf("%-*s %-20s\n", width, g.Group, kinds[g.Group])
		case c.has("state"):
			c.printf("%-*s %-20s\n", width, g.Group, g.State)
		default:
			c.printf("%s\n", g.Group)
		}
	}
	return nil
}

// columnWidth is the minimum width of a name column.
const columnWidth = 15

// states lists the valid group states.
var states = []string{"Assigning", "CompletingRebalance", "Dead", "Empty", "PreparingRebalance", "Reconciling",
	"Stable"}

// stateName returns a group state in the broker's spelling, such as PreparingRebalance.
func stateName(s string) string {
	for _, name := range states {
		if strings.EqualFold(s, name) {
			return name
		}
	}
	return s
}

// selectedGroups returns the groups selected by --group or --all-groups, each once.
func (c *call) selectedGroups() ([]string, error) {
	if !c.has("all-groups") {
		return distinct(c.arguments["group"]), nil
	}
	found, _, err := c.consumerGroups(nil, nil)
	var names []string
	for _, g := range found {
		names = append(names, g.Group)
	}
	return names, err
}

func (c *call) deleteGroups() error {
	names, err := c.selectedGroups()
	if err != nil {
		return err
	}
	results := kadm.DeleteGroupResponses{}
	if len(names) > 0 {
		if results, err = c.admin.DeleteGroups(c.ctx, names...); err != nil {
			return err
		}
	}
	var gone, kept []string
	for _, name := range names {
		if err := results[name].Err; err != nil {
			kept = append(kept, fmt.Sprintf("* Group '%s' could not be deleted due to: %s", name, formatException(err)))
		} else {
			gone = append(gone, "'"+name+"'")
		}
	}
	if len(kept) == 0 {
		c.printf("Deletion of requested consumer groups (%s) was successful.\n", strings.Join(gone, ", "))
		return nil
	}
	c.printf("\nError: Deletion of some consumer groups failed:\n%s\n", strings.Join(kept, "\n"))
	if len(gone) > 0 {
		c.printf("\nThese consumer groups were deleted successfully: %s\n", strings.Join(gone, ", "))
	}
	return nil
}

func (c *call) deleteOffsets() error {
	if err := c.need("topic"); err != nil {
		return err
	}
	group := c.text("group")
	wanted, unknown, err := c.namedPartitions()
	if err != nil {
		return err
	}
	results, rejection := c.admin.DeleteOffsets(c.ctx, group, wanted)
	status, failed := map[topicPartition]string{}, len(unknown) > 0
	for _, t := range wanted.Sorted() {
		for _, p := range t.Partitions {
			status[topicPartition{t.Topic, p}] = "Successful"
			if err, ok := results.Lookup(t.Topic, p); ok && err != nil {
				status[topicPartition{t.Topic, p}], failed = "Error: "+formatException(err), true
			} else if rejection != nil {
				status[topicPartition{t.Topic, p}] = "Error: " + formatException(rejection)
			}
		}
	}
	if known := (*kerr.Error)(nil); errors.As(rejection, &known) {
		c.printf("Error: %s\n", known.Description)
	} else if rejection != nil {
		return rejection
	} else if failed {
		c.printf("\nError: Encountered some partition-level error, see the follow-up details.\n")
	} else {
		c.printf("Request succeeded for deleting offsets from group %s.\n", group)
	}
	width := columnWidth
	for _, topic := range append(wanted.Topics(), mapkeys.Sorted(unknown)...) {
		width = max(width, len(topic))
	}
	c.printf("\n%-*s %-10s %-15s\n", width, "TOPIC", "PARTITION", "STATUS")
	for _, t := range wanted.Sorted() {
		for _, p := range t.Partitions {
			c.printf("%-*s %-10d %-15s\n", width, t.Topic, p, status[topicPartition{t.Topic, p}])
		}
	}
	for _, topic := range mapkeys.Sorted(unknown) {
		c.printf("%-*s %-10s %-15s\n", width, topic, "Not Provided", "Error: "+formatException(unknown[topic]))
	}
	return nil
}
