// Package spread brings the older topics of a cluster up to the defaults for new ones: as many replicas, on brokers and
// racks that don't have one yet, and the matching min.insync.replicas. It is a client. Everything that it does goes
// through Kafka's protocol, like kafka-reassign-partitions and kafka-configs.
//
// Rules:
//   - It removes nothing: no replica, and no setting that a topic has itself. So a topic keeps its own
//     min.insync.replicas.
//   - It starts from the cluster's current state, so it can be interrupted at any time and run again. Moves that are
//     under way continue, and the next run waits for them.
//   - It moves few partitions at a time (movedAtATime), and finishes these before it starts the next ones.
//   - Brokers that are away get no replicas. If partitions lack replicas because of that, it reports an error. A later
//     run adds them.
package spread

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// movedAtATime bounds how many partitions get replicas at the same time. The lists of throttled replicas have room
	// for that many.
	movedAtATime = 100
	// lookPause is the time between two checks of their progress.
	lookPause = 500 * time.Millisecond
	// awayTime is how long it waits for new replicas on a broker that has gone away.
	awayTime = 30 * time.Second
	// shownTopics bounds how many topics the plan lists.
	shownTopics = 100
)

// Options say what to do.
type Options struct {
	// Ask sends requests to any broker of the cluster.
	Ask Ask
	// Topics selects topics by name; nil selects all.
	Topics func(name string) bool
	// Throttle is how many bytes per second each broker may copy; 0 for no limit.
	Throttle int64
	// DryRun stops after the plan is shown.
	DryRun bool
	Out    io.Writer
	// Meter counts the partitions that have their replicas. It may be nil.
	Meter *progress.Meter
}

// errLeft says that something couldn't be done yet. A later run continues.
var errLeft = errors.New("run it again then")

type spreader struct {
	Options
	ask       Ask
	target    newTopic
	refused   map[place]error
	planned   int  // how many partitions the plan had
	throttled bool // a rate limit is set on the brokers
}

// Run shows the plan and carries it out. It returns once all replicas are in sync.
func Run(ctx context.Context, o Options) (err error) {
	s := &spreader{Options: o, ask: o.Ask, refused: map[place]error{}}
	if s.Topics == nil {
		s.Topics = func(string) bool { return true }
	}
	if s.target, err = s.askNewTopic(ctx); err != nil {
		return err
	}
	st, err := s.look(ctx)
	if err != nil {
		return err
	}
	raised, err := s.toRaise(ctx, st)
	if err != nil {
		return err
	}
	if err := s.show(st, raised); err != nil || s.DryRun {
		return err
	}
	if err := s.move(ctx); err != nil {
		if ctx.Err() != nil {
			return fmt.Errorf("interrupted; what is under way goes on: %w", errLeft)
		}
		return err
	}
	return s.finish(ctx)
}

// wanted says whether a topic should get replicas. Internal topics don't: the controller adds theirs.
func (s *spreader) wanted(st *state) func(string) bool {
	return func(name string) bool { return s.Topics(name) && !st.internal[name] }
}

func (s *spreader) plan(st *state) []move {
	wanted := s.wanted(st)
	return slices.DeleteFunc(plan(st.brokers, st.partitions, wanted, s.target.replicas), func(m move) bool {
		_, moving := st.moving[m.place()]
		return moving || s.refused[m.place()] != nil
	})
}

// show prints the plan.
func (s *spreader) show(st *state, raised []string) error {
	moves := s.plan(st)
	s.planned = len(moves)
	byTopic, names, gets := map[string][]move{}, []string{}, map[int32]int{}
	for _, m := range moves {
		if byTopic[m.Topic] == nil {
			names = append(names, m.Topic)
		}
		byTopic[m.Topic] = append(byTopic[m.Topic], m)
		for _, id := range m.To {
			if !slices.Contains(m.Replicas, id) {
				gets[id]++
			}
		}
	}
	for _, name := range raised {
		if byTopic[name] == nil {
			names = append(names, name)
		}
	}
	fmt.Fprintf(s.Out, "A new topic has %d replicas and min.insync.replicas %d.\n", s.target.replicas, s.target.minISR)
	if len(names) == 0 {
		if len(st.moving) > 0 {
			return nil
		}
		_, err := fmt.Fprintln(s.Out, "Older ones need no change.")
		return err
	}
	w := tabwriter.NewWriter(s.Out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nTOPIC\tPARTITIONS\tREPLICAS\tMIN.INSYNC.REPLICAS")
	for _, name := range names[:min(len(names), shownTopics)] {
		partitions, replicas, minISR := "-", "-", "-"
		if moves := byTopic[name]; len(moves) > 0 {
			partitions, replicas = strconv.Itoa(len(moves)), fmt.Sprintf("%d -> %d", len(moves[0].Replicas), len(moves[0].To))
		}
		if slices.Contains(raised, name) {
			minISR = "-> " + strconv.Itoa(s.target.minISR)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", name, partitions, replicas, minISR)
	}
	if len(names) > shownTopics {
		fmt.Fprintf(w, "and %d more\n", len(names)-shownTopics)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	var each []string
	for _, b := range st.brokers {
		if gets[b.ID] > 0 {
			each = append(each, fmt.Sprintf("broker %d gets %d", b.ID, gets[b.ID]))
		}
	}
	if len(each) > 0 {
		fmt.Fprintf(s.Out, "\nNew replicas: %s.\n", strings.Join(each, ", "))
	}
	return nil
}

// move adds replicas until every partition has as many as possible.
func (s *spreader) move(ctx context.Context) error {
	done := 0
	for {
		st, err := s.await(ctx, done)
		if err != nil {
			return err
		}
		moves := s.plan(st)
		if len(moves) == 0 {
			return nil
		}
		some := moves[:min(len(moves), movedAtATime)]
		if err := s.throttle(ctx, some); err != nil {
			return err
		}
		refused, err := s.begin(ctx, some)
		if err != nil {
			return err
		}
		maps.Copy(s.refused, refused)
		done += len(some) - len(refused)
	}
}

// await waits until none of the selected topics' partitions is moving. Then it removes their throttles.
func (s *spreader) await(ctx context.Context, begun int) (*state, error) {
	told, awaySince := -1, time.Time{}
	touched := map[string]bool{}
	for {
		st, err := s.look(ctx)
		if err != nil {
			return nil, err
		}
		left, away := 0, []int32{}
		for at, adding := range st.moving {
			if !s.wanted(st)(at.topic) {
				continue
			}
			left++
			touched[at.topic] = true
			for _, b := range st.brokers {
				if b.Away && slices.Contains(adding, b.ID) && !slices.Contains(away, b.ID) {
					away = append(away, b.ID)
				}
			}
		}
		s.Meter.Set(int64(max(begun-left, 0)), int64(max(s.planned, begun, left)))
		if left == 0 {
			if told > 0 {
				fmt.Fprintln(s.Out, "done: all of them are in sync")
			}
			return st, s.release(ctx, st)
		}
		if left != told {
			fmt.Fprintf(s.Out, "%d partitions get their replicas, %d have them\n", left, max(begun-left, 0))
			told = left
		}
		switch {
		case len(away) == 0:
			awaySince = time.Time{}
		case awaySince.IsZero():
			awaySince = time.Now()
		case time.Since(awaySince) > awayTime:
			slices.Sort(away)
			return nil, fmt.Errorf("%d partitions wait for brokers that are away (%v) and go on when these are back: %w", left,
				away, errLeft)
		}
		if !wake.Sleep(ctx, lookPause) {
			return nil, ctx.Err()
		}
	}
}

// throttle limits the copying for these moves, but no other replication.
func (s *spreader) throttle(ctx context.Context, moves []move) error {
	if s.Throttle == 0 {
		return nil
	}
	rate := strconv.FormatInt(s.Throttle, 10)
	changes := []change{{"", leaderRateKey, rate}, {"", followerRateKey, rate}}
	leaders, followers := map[string][]string{}, map[string][]string{}
	for _, m := range moves {
		for _, id := range m.To {
			at, lists := fmt.Sprintf("%d:%d", m.Partition.Partition, id), followers
			if slices.Contains(m.Replicas, id) {
				lists = leaders
			}
			lists[m.Topic] = append(lists[m.Topic], at)
		}
	}
	for topic := range followers {
		changes = append(changes, change{topic, leaderListKey, strings.Join(leaders[topic], ",")},
			change{topic, followerListKey, strings.Join(followers[topic], ",")})
	}
	s.throttled = true
	return s.set(ctx, changes...)
}

// release removes the throttles of finished moves, also those of an earlier run. It keeps lists that are *, because
// somebody else has set those.
func (s *spreader) release(ctx context.Context, st *state) error {
	var names []string
	for name := range st.internal {
		if s.wanted(st)(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	settings, err := s.settings(ctx, names, leaderListKey, followerListKey)
	if err != nil {
		return err
	}
	var changes []change
	for _, name := range names {
		for _, key := range []string{leaderListKey, followerListKey} {
			if is := settings[name][key]; is.own && strings.Contains(is.value, ":") {
				changes = append(changes, change{topic: name, key: key})
			}
		}
	}
	if len(changes) > 0 || s.throttled {
		changes = append(changes, change{key: leaderRateKey}, change{key: followerRateKey})
		s.throttled = false
	}
	return s.set(ctx, changes...)
}

// toRaise lists the topics whose min.insync.replicas should be raised: it is lower than a new topic's, and not set for
// the topic itself.
func (s *spreader) toRaise(ctx context.Context, st *state) ([]string, error) {
	var names []string
	for name := range st.internal {
		if s.Topics(name) && (!st.internal[name] || name == consumerOffsets) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	settings, err := s.settings(ctx, names, minISRKey)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(names, func(name string) bool {
		is := settings[name][minISRKey]
		n, err := strconv.Atoi(strings.TrimSpace(is.value))
		// For __consumer_offsets, the controller sets the topic's own value.
		return err != nil || n >= s.target.minISR || is.own && name != consumerOffsets
	}), nil
}

const consumerOffsets = "__consumer_offsets"

// finish raises min.insync.replicas of the topics that have enough replicas, and reports what is still missing.
func (s *spreader) finish(ctx context.Context) error {
	st, err := s.look(ctx)
	if err != nil {
		return err
	}
	raise, err := s.toRaise(ctx, st)
	if err != nil {
		return err
	}
	short, out := map[string]int{}, map[string]bool{}
	missing := 0
	for _, p := range st.partitions {
		if len(p.Replicas) < s.target.replicas && s.wanted(st)(p.Topic) {
			missing++
		}
		if len(p.Replicas) < s.target.replicas {
			short[p.Topic]++
		} else if st.inSync[p.place()] < s.target.minISR {
			out[p.Topic] = true
		}
	}
	var changes []change
	var late []string
	for _, name := range raise {
		switch {
		case short[name] > 0:
		case out[name]:
			late = append(late, name)
		default:
			changes = append(changes, change{name, minISRKey, strconv.Itoa(s.target.minISR)})
		}
	}
	if err := s.set(ctx, changes...); err != nil {
		return err
	}
	var away []int32
	for _, b := range st.brokers {
		if b.Away {
			away = append(away, b.ID)
		}
	}
	for at, err := range s.refused {
		return fmt.Errorf("%d partitions can't get replicas, %s-%d for one: %w", len(s.refused), at.topic, at.partition, err)
	}
	switch {
	case missing > 0 && len(away) > 0:
		return fmt.Errorf("%d partitions lack replicas until brokers are back that are away (%v): %w", missing, away, errLeft)
	case missing > 0:
		return fmt.Errorf("%d partitions lack replicas, for there are too few brokers: %w", missing, errLeft)
	case len(late) > 0:
		return fmt.Errorf("%d topics keep their min.insync.replicas until their replicas are in sync, %s for one: %w",
			len(late), late[0], errLeft)
	}
	return nil
}
