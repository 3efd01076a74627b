package native

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/base/offsets"
	"github.com/kbroker/kbroker/internal/kafkaclient"
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// group is what kbroker group shows.
type group struct {
	Name    string     `json:"name"`
	Kind    string     `json:"kind"`
	State   string     `json:"state"`
	Members int        `json:"members"`
	Lag     int64      `json:"lag"`
	Rows    []progress `json:"rows,omitempty"`
}

// progress is how far a group is in a partition. Committed is -1 where it has committed nothing.
type progress struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed int64  `json:"committed"`
	End       int64  `json:"endOffset"`
	Lag       int64  `json:"lag"`
	Client    string `json:"client,omitempty"`
	Host      string `json:"host,omitempty"`
	member    string // its id; "" if no member has the partition
}

func (s *Session) groupCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "group", Short: "List, show, move and delete consumer groups", Args: cobra.NoArgs,
		RunE: s.with(s.listGroups)}
	list := &cobra.Command{Use: "list", Short: "List the groups, with their lag", Args: cobra.NoArgs, RunE: cmd.RunE}
	show := &cobra.Command{Use: "show GROUP", Aliases: []string{"describe"},
		Short: "Show how far a group is", Args: cobra.ExactArgs(1),
		RunE: s.with(s.showGroup)}
	remove := &cobra.Command{Use: "delete GROUP...", Short: "Delete groups without members", Args: cobra.MinimumNArgs(1),
		RunE: s.with(s.deleteGroups)}
	var to string
	var create bool
	move := &cobra.Command{Use: "move GROUP TOPIC...", Short: "Let a group without members go on elsewhere",
		Args: cobra.MinimumNArgs(2), RunE: s.with(func(ctx context.Context, args []string) error {
			return s.moveGroup(ctx, args[0], args[1:], to, create)
		})}
	move.Flags().StringVar(&to, "to", "start", "Where to: start, end, an offset, a time, or a duration ago such as 10m.")
	move.Flags().BoolVar(&create, "create", false, "Make the group if there is none of this name.")
	cmd.AddCommand(list, show, move, remove)
	return cmd
}

// kinds are the types of groups whose offsets this command can show.
var kinds = []string{"classic", "consumer"}

func (s *Session) listGroups(ctx context.Context, _ []string) error {
	all, rows := []group{}, [][]string{{"GROUP", "KIND", "STATE", "MEMBERS", "LAG"}}
	for _, kind := range kinds {
		found, err := s.admin.ListGroupsByType(ctx, []string{kind})
		if err != nil {
			return err
		}
		for _, g := range found.Sorted() {
			shown, err := s.describe(ctx, g.Group)
			if err != nil {
				return err
			}
			shown.Rows = nil
			all = append(all, shown)
		}
	}
	slices.SortFunc(all, func(a, b group) int { return strings.Compare(a.Name, b.Name) })
	for _, g := range all {
		rows = append(rows, []string{g.Name, g.Kind, g.State, strconv.Itoa(g.Members), formatCount(g.Lag)})
	}
	if len(all) == 0 && !s.asJSON {
		s.say("There are no consumer groups.")
		return nil
	}
	return s.show(all, rows)
}

// describe looks a group up, with members, offsets and lag.
func (s *Session) describe(ctx context.Context, name string) (group, error) {
	found, err := kafkaclient.DescribeGroup(ctx, s.admin, name)
	g := group{Name: name, Kind: "consumer", State: found.State, Members: len(found.Members)}
	switch {
	case err != nil:
		return g, err
	case errors.Is(found.Err, kerr.GroupIDNotFound):
		return g, s.missingGroup(ctx, name)
	case found.Err != nil:
		return g, fmt.Errorf("%s: %w", name, found.Err)
	case found.Classic:
		g.Kind = "classic"
	}
	err = s.addProgress(ctx, &g, found)
	return g, err
}

// noGroup is the error for a group that doesn't exist.
type noGroup struct{ error }

func (s *Session) missingGroup(ctx context.Context, name string) error {
	there, _ := s.admin.ListGroupsByType(ctx, kinds) // they only make the error better
	return noGroup{missing("group", name, there.Groups(), "group")}
}

func (s *Session) deleteGroups(ctx context.Context, names []string) error {
	answers, err := s.admin.DeleteGroups(ctx, names...)
	if err != nil {
		return err
	}
	var deleted []string
	for _, a := range answers.Sorted() {
		switch {
		case a.Err == nil:
			deleted = append(deleted, a.Group)
			s.say("%s is deleted.", a.Group)
		case errors.Is(a.Err, kerr.GroupIDNotFound):
			err = errors.Join(err, s.missingGroup(ctx, a.Group))
		default:
			err = errors.Join(err, fmt.Errorf("%s: %w", a.Group, a.Err))
		}
	}
	return errors.Join(err, s.report("deleted", deleted))
}

func (s *Session) addProgress(ctx context.Context, g *group, found kafkaclient.Group) error {
	committed, err := s.admin.FetchOffsets(ctx, g.Name)
	owners := found.Owners(committed)
	if err != nil || len(owners) == 0 {
		return err
	}
	starts, ends, err := s.offsets(ctx, slices.Collect(maps.Keys(owners))...)
	if err != nil {
		return err
	}
	for topic, partitions := range owners {
		for p := range ends[topic] { // partitions without a committed offset count, too
			if _, known := partitions[p]; !known && p >= 0 {
				partitions[p] = kafkaclient.Member{}
			}
		}
		for p, o := range partitions {
			row := progress{Topic: topic, Partition: p, Committed: -1, Client: o.Client, Host: o.Host, member: o.ID}
			if o, ok := committed.Lookup(topic, p); ok && o.At >= 0 {
				row.Committed = o.At
			}
			row.End, row.Lag = unknown, unknown
			if r, err := kafkaclient.OffsetRange(starts, ends, topic, p); err == nil {
				row.End, row.Lag = r.End, r.Lag(row.Committed)
			}
			g.Lag = addCounts(g.Lag, row.Lag)
			g.Rows = append(g.Rows, row)
		}
	}
	slices.SortFunc(g.Rows, func(a, b progress) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return nil
}

func (s *Session) showGroup(ctx context.Context, args []string) error {
	g, err := s.describe(ctx, args[0])
	if err != nil {
		return err
	}
	s.say("%s is %s and has %d members. Its lag is %s.", g.Name, g.State, g.Members, formatCount(g.Lag))
	rows := [][]string{{"TOPIC", "PARTITION", "COMMITTED", "END", "LAG", "CLIENT", "HOST"}}
	for _, r := range g.Rows {
		committed := "-"
		if r.Committed >= 0 {
			committed = strconv.FormatInt(r.Committed, 10)
		}
		rows = append(rows, []string{r.Topic, strconv.Itoa(int(r.Partition)), committed, formatCount(r.End),
			formatCount(r.Lag), r.Client, r.Host})
	}
	return s.show(g, rows)
}

func (s *Session) moveGroup(ctx context.Context, name string, topics []string, to string, create bool) error {
	at, err := offsets.ParseRelativePosition(to, time.Now())
	if err != nil {
		return fmt.Errorf("to: %w", err)
	}
	_, err = s.describe(ctx, name)
	if _, none := errors.AsType[noGroup](err); none && !create {
		return fmt.Errorf("%w (--create makes it)", err)
	} else if err != nil && !none {
		return err
	}
	targets := kadm.Offsets{}
	for _, topic := range topics {
		spans, err := s.spans(ctx, topic, nil, at, s.admin.ListEndOffsets)
		if err != nil {
			return err
		}
		for p, span := range spans {
			targets.AddOffset(topic, p, span.at, -1)
		}
	}
	if err := s.admin.CommitAllOffsets(ctx, name, targets); err != nil {
		return fmt.Errorf("%s can't be moved; a group with members can't: %w", name, err)
	}
	return s.showGroup(ctx, []string{name})
}
