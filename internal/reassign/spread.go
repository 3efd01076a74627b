package reassign

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/reassign/balance"
)

const (
	minISRKey       = "min.insync.replicas"
	consumerOffsets = "__consumer_offsets"
	// maxTopicsShown is the maximum number of topics that Spread prints in its plan.
	maxTopicsShown = 100
)

// spreader holds the state of one call of Spread.
type spreader struct {
	*run
	// replicas and minISR are the defaults for new topics.
	replicas, minISR int
}

// Spread raises the replication factor and min.insync.replicas of existing topics to the defaults for new topics. It
// never removes a replica, and keeps a topic-level min.insync.replicas override. If too few brokers are available, it
// adds as many replicas as it can and returns an error.
func Spread(ctx context.Context, o Options) error {
	if o.Topics == nil {
		o.Topics = func(string) bool { return true }
	}
	return explainInterrupt(ctx, (&spreader{run: newRun(o)}).spread(ctx))
}

func (s *spreader) spread(ctx context.Context) error {
	if err := s.readDefaults(ctx); err != nil {
		return err
	}
	st, err := s.completeSnapshot(ctx, s.Topics)
	if err != nil {
		return err
	}
	// Skip internal topics, because the controller raises their replication factor automatically.
	s.selected = func(topic string) bool { return s.Topics(topic) && !st.internal[topic] }
	plan := func(st *state) ([]balance.Move, error) {
		return balance.Spread(st.brokers, st.partitions, s.selected, s.replicas), nil
	}
	moves, _ := plan(st)
	raised, err := s.toRaise(ctx, st)
	if err != nil {
		return err
	}
	if err := s.printTopics(st, moves, raised); err != nil || s.DryRun {
		return err
	}
	changed, err := s.execute(ctx, st, moves, plan)
	if err != nil {
		return err
	}
	if changed > 0 {
		s.printf("done: all of them are in sync\n")
	}
	return s.finish(ctx)
}

// readDefaults finds the defaults for new topics with a validate-only CreateTopics request.
func (s *spreader) readDefaults(ctx context.Context) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.ValidateOnly, req.TimeoutMillis = 7, true, requestTimeoutMillis
	req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "kbroker-cluster-spread-validate-only-probe",
		NumPartitions: 1, ReplicationFactor: -1}}
	resp, err := send[*kmsg.CreateTopicsResponse](ctx, s.run, AnyBroker, req)
	if err != nil {
		return err
	}
	for _, row := range resp.Topics {
		if err := kafkaError(row.ErrorCode, row.ErrorMessage); err != nil {
			return fmt.Errorf("cannot read the defaults for new topics: %w", err)
		}
		s.replicas = int(row.ReplicationFactor)
		for _, c := range row.Configs {
			if c.Name == minISRKey && c.Value != nil {
				// An invalid value gives 0, which is rejected below.
				s.minISR, _ = strconv.Atoi(strings.TrimSpace(*c.Value))
			}
		}
	}
	if s.replicas < 1 || s.minISR < 1 {
		return errors.New("cannot read the defaults for new topics: the broker's CreateTopics response has no replication " +
			"factor or no min.insync.replicas")
	}
	return nil
}

// printTopics prints the plan.
func (s *spreader) printTopics(st *state, moves []balance.Move, raised []string) error {
	byTopic := map[string][]balance.Move{}
	for _, name := range raised {
		byTopic[name] = nil
	}
	for _, m := range moves {
		byTopic[m.Topic] = append(byTopic[m.Topic], m)
	}
	names := slices.Sorted(maps.Keys(byTopic))
	s.printf("New topics get %s and min.insync.replicas %d.\n", text.Counted(s.replicas, "replica"), s.minISR)
	if len(names) == 0 {
		// Ignore reassignments of other topics, such as those that the controller starts to add replicas to internal topics.
		selected := func(id partitionID) bool { return s.selected(id.topic) }
		if !slices.ContainsFunc(slices.Collect(maps.Keys(st.moving)), selected) {
			s.printf("Existing topics need no change.\n")
		}
		return nil
	}
	w := tabwriter.NewWriter(s.Out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nTOPIC\tPARTITIONS\tREPLICAS\tMIN.INSYNC.REPLICAS")
	for _, name := range names[:min(len(names), maxTopicsShown)] {
		partitions, replicas, minISR := "-", "-", "-"
		if moves := byTopic[name]; len(moves) > 0 {
			partitions, replicas = strconv.Itoa(len(moves)), fmt.Sprintf("%d -> %d", len(moves[0].Replicas), len(moves[0].To))
		}
		if slices.Contains(raised, name) {
			minISR = "-> " + strconv.Itoa(s.minISR)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", name, partitions, replicas, minISR)
	}
	if len(names) > maxTopicsShown {
		fmt.Fprintf(w, "and %d more\n", len(names)-maxTopicsShown)
	}
	var each []string
	targets := byTarget(moves)
	for _, id := range slices.Sorted(maps.Keys(targets)) {
		each = append(each, fmt.Sprintf("broker %d gets %d", id, len(targets[id])))
	}
	if len(each) > 0 {
		fmt.Fprintf(w, "\nNew replicas: %s.\n", strings.Join(each, ", "))
	}
	return w.Flush()
}

// toRaise lists the topics whose min.insync.replicas is below the default for new topics and is not a topic-level
// override.
func (s *spreader) toRaise(ctx context.Context, st *state) ([]string, error) {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(st.internal)), func(name string) bool {
		otherInternal := st.internal[name] && name != consumerOffsets
		return !s.Topics(name) || otherInternal
	})
	settings, err := s.topicConfigs(ctx, names, minISRKey)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(names, func(name string) bool {
		is := settings[name][minISRKey]
		n, err := strconv.Atoi(strings.TrimSpace(is.value))
		// __consumer_offsets is an exception: its override is raised too, because the controller set it, not the user.
		setByUser := is.isOverride && name != consumerOffsets
		return err != nil || n >= s.minISR || setByUser
	}), nil
}

// finish raises min.insync.replicas of the topics that have enough replicas. It returns an error if some topics are
// still below the defaults.
func (s *spreader) finish(ctx context.Context) error {
	st, err := s.snapshot(ctx)
	if err != nil {
		return err
	}
	raise, err := s.toRaise(ctx, st)
	if err != nil {
		return err
	}
	short, outOfSync := map[string]bool{}, map[string]bool{}
	missing := 0
	for _, p := range st.partitions {
		if len(p.Replicas) < s.replicas && s.selected(p.Topic) {
			missing++
		}
		if len(p.Replicas) < s.replicas {
			short[p.Topic] = true
		} else if st.details[idOf(p)].inSync < s.minISR {
			outOfSync[p.Topic] = true
		}
	}
	var changes []change
	var late []string
	for _, name := range raise {
		switch {
		case short[name]:
		case outOfSync[name]:
			late = append(late, name)
		default:
			changes = append(changes, change{name, minISRKey, strconv.Itoa(s.minISR)})
		}
	}
	if err := s.alterConfigs(ctx, AnyBroker, kmsg.ConfigResourceTypeTopic, changes...); err != nil {
		return err
	}
	full := st.tooSmallFor(balance.Spread(balance.Unlimited(st.brokers), st.partitions, s.selected, s.replicas))
	switch {
	case len(full) > 0:
		return noCapacity(fmt.Errorf("cannot raise the replication factor of %s because brokers %v have too little capacity",
			text.Counted(missing, "partition"), full))
	case missing > 0 && len(st.fenced) > 0:
		return fmt.Errorf("cannot raise the replication factor of %s because brokers %v are down. Start them, then %w",
			text.Counted(missing, "partition"), st.fenced, errRunAgain)
	case missing > 0:
		return fmt.Errorf("cannot raise the replication factor of %s because too few brokers are available. Add or "+
			"uncordon a broker, then %w", text.Counted(missing, "partition"), errRunAgain)
	case len(late) > 0:
		return fmt.Errorf("min.insync.replicas was not raised for %s, such as %s, because too few replicas are in sync. "+
			"Wait until the replicas have caught up, then %w", text.Counted(len(late), "topic"), late[0], errRunAgain)
	}
	return nil
}
