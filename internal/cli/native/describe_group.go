package native

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/cli/lookup"
	"github.com/kbroker/kbroker/internal/lag"
)

func (s *Session) describeGroupCommand() *cobra.Command {
	var watch bool
	cmd := &cobra.Command{Use: "describe GROUP", Aliases: []string{"show"}, Args: cobra.ExactArgs(1),
		Short: "Show a group's committed offsets, lag and members",
		Long: "Show a group's committed offsets, lag and members. Standard error has what else is known: long " +
			"transactions that block the group, the age of its next records, and its latest rebalances.",
		Example: "  kbroker group describe billing\n  kbroker group describe billing --watch",
		RunE: s.withClient(func(ctx context.Context, args []string) error {
			if watch {
				return s.watchGroup(ctx, args[0])
			}
			return s.showGroup(ctx, args[0])
		})}
	cmd.Flags().BoolVar(&watch, "watch", false, "Repeat every 5 seconds until interrupted, and add rates and stalls.")
	return cmd
}

func (s *Session) showGroup(ctx context.Context, name string) error {
	g, err := s.describe(ctx, name)
	if err != nil {
		return err
	}
	if err := s.printGroup(g); err != nil {
		return err
	}
	for _, line := range lookup.Account(ctx, s.client, g.asLagGroup(), &lag.Samples{}, time.Now()).Sentences() {
		s.notice("%s", line)
	}
	return nil
}

func (g group) asLagGroup() lag.Group {
	observed := lag.Group{ID: g.Name, HasMembers: g.Members > 0, Watched: true}
	for _, r := range g.Rows {
		p := lag.Position{ID: lag.ID{Topic: r.Topic, Partition: r.Partition}, Committed: r.Committed, Next: r.next,
			End: r.End, Lag: r.Lag}
		if r.member != "" {
			p.Owner = &groups.Member{ID: r.member}
		}
		observed.Positions = append(observed.Positions, p)
	}
	return observed
}

// watchGroup prints a group's account after each sample. It outlasts a failure of the brokers, once it has started.
func (s *Session) watchGroup(ctx context.Context, name string) error {
	samples := &lag.Samples{}
	for isFirst := true; isFirst || wake.Sleep(ctx, lag.SampleInterval); isFirst = false {
		g, err := s.describe(ctx, name)
		if ctx.Err() != nil && !isFirst {
			break
		}
		if _, isDeleted := errors.AsType[noGroup](err); isDeleted || err != nil && isFirst {
			return err
		}
		if err != nil {
			s.notice("No sample was taken: %v", err)
			continue
		}

		now, observed := time.Now(), g.asLagGroup()
		samples = lookup.Sample(ctx, s.client, observed, samples, now)
		account := lookup.Account(ctx, s.client, observed, samples, now)
		if ctx.Err() != nil {
			break // the account is incomplete
		}
		if err := s.printSample(g, account, now); err != nil {
			return err
		}
		if samples.Omitted > 0 {
			s.notice("Stalls may be missing: only %d partitions are sampled.", lag.MaxSampled)
		}
	}
	return nil
}

// groupSample is the JSON output of kbroker group describe --watch, for one sample.
type groupSample struct {
	Time time.Time `json:"time"`
	group
	// Facts has an element for each of the group's rows.
	Facts []lag.Row `json:"facts"`
	lag.Account
}

func (s *Session) printSample(g group, account lag.Account, now time.Time) error {
	table := g.table()
	table[0] = append(table[0], "ARRIVING/S", "COMMITTED/S")
	for i, r := range account.Rows {
		arriving, committed := "-", "-"
		if r.Rates != nil {
			arriving = strconv.FormatFloat(r.Rates.Arriving, 'f', 1, 64)
			committed = strconv.FormatFloat(r.Rates.Committed, 'f', 1, 64)
		}
		table[i+1] = append(table[i+1], arriving, committed)
	}

	s.printLine("%s %s", now.Format(time.TimeOnly), g.summary())
	if err := s.show(groupSample{now, g, account.Rows, account}, table); err != nil {
		return err
	}
	for _, line := range account.Sentences() {
		s.printLine("%s", line)
	}
	s.printLine("")
	return nil
}
