package native

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/base/offsets"
	"github.com/kbroker/kbroker/internal/base/text"
)

// offsetReset holds the flags of kbroker group reset-offsets.
type offsetReset struct {
	to             offsets.Position
	only           []int32 // the selected partitions; empty for all
	create, dryRun bool
}

func (s *Session) resetOffsetsCommand() *cobra.Command {
	var to string
	var reset offsetReset
	cmd := &cobra.Command{Use: "reset-offsets GROUP TOPIC...", Aliases: []string{"move"}, Args: cobra.MinimumNArgs(2),
		Short: "Reset the offsets of an inactive consumer group",
		Long: "Reset a consumer group's offsets in the given topics: in all their partitions, unless you pass " +
			"--partition. The group must have no active members. Unlike kafka-consumer-groups, this command commits the " +
			"new offsets unless you pass --dry-run. The column FORMER has the offsets from before the reset.",
		Example: "  kbroker group reset-offsets billing orders --to start\n" +
			"  kbroker group reset-offsets billing orders --partition 2 --to 1042\n" +
			"  kbroker group reset-offsets billing orders payments --to 2h --dry-run\n" +
			"  kbroker group reset-offsets billing orders --to '2026-03-01 14:30'",
		RunE: func(cmd *cobra.Command, args []string) error {
			if !cmd.Flags().Changed("to") {
				// --to is required, except under the alias "move", where it defaults to start.
				if cmd.CalledAs() != "move" {
					return errors.New("--to is required, for example --to start, --to end or --to 2h")
				}
				to = "start"
			}
			var err error
			if reset.to, err = offsets.ParseRelativePosition(to, time.Now()); err != nil {
				return fmt.Errorf("--to: %w", err)
			}
			return s.withClient(func(ctx context.Context, args []string) error {
				return s.resetOffsets(ctx, args[0], args[1:], reset)
			})(cmd, args)
		}}
	cmd.Flags().StringVar(&to, "to", "", "The `POSITION` to reset the offsets to: "+positionUsage+" Required.")
	cmd.Flags().Int32SliceVarP(&reset.only, "partition", "p", nil, "Reset only these partitions of each topic.")
	cmd.Flags().BoolVar(&reset.create, "create", false, "Create the group if it doesn't exist.")
	cmd.Flags().BoolVar(&reset.dryRun, "dry-run", false, "Print the result without committing any offset.")
	return cmd
}

func (s *Session) resetOffsets(ctx context.Context, name string, topics []string, reset offsetReset) error {
	g, err := s.describe(ctx, name)
	_, notFound := errors.AsType[noGroup](err)
	switch {
	case notFound && !reset.create:
		return fmt.Errorf("%w (pass --create to create it)", err)
	case notFound:
		g = group{Name: name, Kind: groups.Classic, State: "Empty"}
	case err != nil:
		return err
	case g.Kind == groups.Share:
		return fmt.Errorf("cannot reset the offsets of share group %s. Use the console, or Kafka's kafka-share-groups", name)
	case g.Members > 0:
		return fmt.Errorf("cannot reset the offsets of group %s: it has %s. Stop its consumers first", name,
			text.Counted(g.Members, "active member"))
	}
	spans, err := s.spans(ctx, topics, reset.only, reset.to, s.admin.ListEndOffsets)
	if err != nil {
		return err
	}
	if reset.dryRun {
		planned := g.movedTo(spans)
		planned.DryRun = true
		planned.addFormerOffsets(g)
		defer s.notice("This was a dry run: no offset was changed.")
		return s.printReset(ctx, planned)
	}

	targets := kadm.Offsets{}
	for p, span := range spans {
		targets.AddOffset(p.topic, p.partition, span.at, -1)
	}
	if err := s.admin.CommitAllOffsets(ctx, name, targets); err != nil {
		return fmt.Errorf("cannot reset the offsets of group %s: %w", name, err)
	}

	after, err := s.describe(ctx, name)
	if err != nil { // the former offsets are printed anyway, because nothing else has them
		after, err = g.movedTo(spans), fmt.Errorf("the offsets of group %s were reset, but can't be checked: %w", name, err)
	}
	after.addFormerOffsets(g)
	return errors.Join(s.printReset(ctx, after), err)
}

func (s *Session) printReset(ctx context.Context, g group) error {
	if err := s.printGroup(g); err != nil {
		return err
	}
	s.announceTransactions(ctx, g.asLagGroup().Positions)
	return nil
}

func (r progress) id() topicPartition { return topicPartition{r.Topic, r.Partition} }

// movedTo returns the group as it would be with its offsets at the spans' read positions.
func (g group) movedTo(spans map[topicPartition]*span) group {
	rows := map[topicPartition]progress{}
	for _, r := range g.Rows {
		rows[r.id()] = r
	}
	for p, s := range spans {
		rows[p] = progress{Topic: p.topic, Partition: p.partition, Committed: s.at, End: s.end, Lag: s.end - s.at,
			next: s.at}
	}

	g.Rows = slices.SortedFunc(maps.Values(rows), func(a, b progress) int { return a.id().compare(b.id()) })
	g.Lag = 0
	for _, r := range g.Rows {
		g.Lag = addCounts(g.Lag, r.Lag)
	}
	return g
}

// addFormerOffsets adds the offsets that the group had before a reset.
func (g group) addFormerOffsets(before group) {
	former := map[topicPartition]*int64{}
	for _, r := range before.Rows {
		former[r.id()] = &r.Committed
	}
	for i, r := range g.Rows {
		g.Rows[i].Former = cmp.Or(former[r.id()], new(int64(unknown)))
	}
}
