package native

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// topic is what kbroker topic shows.
type topic struct {
	Name       string            `json:"name"`
	Partitions int               `json:"partitions"`
	Replicas   int               `json:"replicas"`
	Records    int64             `json:"records"`
	Rows       []partition       `json:"rows,omitempty"`
	Settings   map[string]string `json:"settings,omitempty"`
}

type partition struct {
	Partition int32   `json:"partition"`
	Leader    int32   `json:"leader"`
	Replicas  []int32 `json:"replicas"`
	InSync    []int32 `json:"inSync"`
	Start     int64   `json:"startOffset"`
	End       int64   `json:"endOffset"`
}

func (s *Session) topicCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "topic", Short: "List, show, make and delete topics", Args: cobra.NoArgs}
	var internal bool
	list := &cobra.Command{Use: "list", Short: "List the topics", Args: cobra.NoArgs,
		RunE: s.with(func(ctx context.Context, _ []string) error { return s.listTopics(ctx, internal) })}
	for _, c := range []*cobra.Command{cmd, list} { // kbroker topic alone lists them, too
		c.Flags().BoolVarP(&internal, "all", "a", false, "Also internal topics.")
	}
	cmd.RunE = list.RunE
	show := &cobra.Command{Use: "show TOPIC", Aliases: []string{"describe"},
		Short: "Show a topic's partitions and settings", Args: cobra.ExactArgs(1),
		RunE: s.with(s.showTopic)}
	var t newTopic
	create := &cobra.Command{Use: "create TOPIC...", Short: "Make topics", Args: cobra.MinimumNArgs(1),
		RunE: s.with(func(ctx context.Context, args []string) error {
			return s.createTopics(ctx, args, t)
		})}
	create.Flags().Int32VarP(&t.partitions, "partitions", "p", -1, "How many partitions (default: the cluster's).")
	create.Flags().Int16VarP(&t.replicas, "replicas", "r", -1, "How many replicas (default: the cluster's).")
	create.Flags().StringArrayVarP(&t.set, "set", "s", nil, "A setting, as NAME=VALUE. Repeatable.")
	create.Flags().BoolVar(&t.unlessThere, "if-not-exists", false, "Leave a topic as it is that exists.")
	var ifThere bool
	remove := &cobra.Command{Use: "delete TOPIC...", Short: "Delete topics with their records",
		Args: cobra.MinimumNArgs(1),
		RunE: s.with(func(ctx context.Context, args []string) error { return s.deleteTopics(ctx, args, ifThere) })}
	remove.Flags().BoolVar(&ifThere, "if-exists", false, "A topic that doesn't exist is no error.")
	var wanted int
	grow := &cobra.Command{Use: "grow TOPIC", Short: "Add partitions", Args: cobra.ExactArgs(1),
		RunE: s.with(func(ctx context.Context, args []string) error {
			if _, err := s.known(ctx, args[0]); err != nil {
				return err
			}
			answers, err := s.admin.UpdatePartitions(ctx, wanted, args...)
			if err != nil {
				return err
			}
			a := answers[args[0]]
			return explain(a.Err, a.ErrMessage)
		})}
	grow.Flags().IntVarP(&wanted, "partitions", "p", 0, "How many there should be.")
	_ = grow.MarkFlagRequired("partitions") // there is this flag
	cmd.AddCommand(list, show, create, remove, grow)
	return cmd
}

func (s *Session) listTopics(ctx context.Context, internal bool) error {
	found, err := s.admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return err
	}
	starts, ends, err := s.offsets(ctx)
	if err != nil {
		return err
	}
	all, rows := []topic{}, [][]string{{"TOPIC", "PARTITIONS", "REPLICAS", "RECORDS"}}
	for _, t := range found.Sorted() {
		if t.IsInternal && !internal {
			continue
		}
		shown := topic{Name: t.Topic, Partitions: len(t.Partitions), Replicas: t.Partitions.NumReplicas()}
		for p := range t.Partitions {
			_, _, records := partitionOffsets(starts, ends, t.Topic, p)
			shown.Records = addCounts(shown.Records, records)
		}
		all = append(all, shown)
		rows = append(rows, []string{t.Topic, strconv.Itoa(shown.Partitions), strconv.Itoa(shown.Replicas),
			formatCount(shown.Records)})
	}
	if len(all) == 0 && !s.asJSON {
		s.say("There are no topics.")
		return nil
	}
	return s.show(all, rows)
}

func (s *Session) offsets(ctx context.Context, topics ...string) (starts, ends kadm.ListedOffsets, err error) {
	if starts, err = s.admin.ListStartOffsets(ctx, topics...); err == nil {
		ends, err = s.admin.ListEndOffsets(ctx, topics...)
	}
	return starts, ends, err
}

// partitionOffsets returns a partition's start and end offset and their difference. All are unknown if the partition
// is unavailable.
func partitionOffsets(starts, ends kadm.ListedOffsets, topic string, partition int32) (start, end, records int64) {
	r, err := kafkaclient.OffsetRange(starts, ends, topic, partition)
	if err != nil {
		return unknown, unknown, unknown
	}
	return r.Start, r.End, r.End - r.Start
}

// known returns a topic; an error with similar names if there is none.
func (s *Session) known(ctx context.Context, name string) (kadm.TopicDetail, error) {
	found, err := s.admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return kadm.TopicDetail{}, err
	}
	if t, ok := found[name]; ok {
		return t, nil
	}
	return kadm.TopicDetail{}, missing("topic", name, found.Names(), "topic")
}

func (s *Session) showTopic(ctx context.Context, args []string) error {
	t, err := s.known(ctx, args[0])
	if err != nil {
		return err
	}
	starts, ends, err := s.offsets(ctx, t.Topic)
	if err != nil {
		return err
	}
	shown := topic{Name: t.Topic, Partitions: len(t.Partitions), Replicas: t.Partitions.NumReplicas(),
		Settings: map[string]string{}}
	rows := [][]string{{"PARTITION", "LEADER", "REPLICAS", "IN SYNC", "START", "END"}}
	for _, p := range t.Partitions.Sorted() {
		start, end, records := partitionOffsets(starts, ends, t.Topic, p.Partition)
		shown.Records = addCounts(shown.Records, records)
		shown.Rows = append(shown.Rows, partition{p.Partition, p.Leader, p.Replicas, p.ISR, start, end})
		rows = append(rows, []string{strconv.Itoa(int(p.Partition)), strconv.Itoa(int(p.Leader)), kafkaclient.IDs(p.Replicas),
			kafkaclient.IDs(p.ISR), formatCount(start), formatCount(end)})
	}
	own, err := s.ownSettings(ctx, t.Topic)
	if err != nil {
		return err
	}
	for _, c := range own {
		shown.Settings[c.Key] = c.MaybeValue()
	}
	if err := s.show(shown, rows); err != nil || s.asJSON {
		return err
	}
	for _, c := range own {
		s.say("%s=%s", c.Key, c.MaybeValue())
	}
	return nil
}

// newTopic says how topics are made.
type newTopic struct {
	partitions  int32 // -1 for the cluster's default
	replicas    int16 // the same
	set         []string
	unlessThere bool
}

func (s *Session) createTopics(ctx context.Context, names []string, t newTopic) error {
	values, err := settings(t.set)
	if err != nil {
		return err
	}
	answers, err := s.admin.CreateTopics(ctx, t.partitions, t.replicas, values, names...)
	if err != nil {
		return err
	}
	var made []string
	for _, name := range slices.Sorted(maps.Keys(answers)) {
		a := answers[name]
		switch {
		case a.Err == nil:
			made = append(made, a.Topic)
			s.say("%s is made, with %d partitions.", a.Topic, a.NumPartitions)
		case t.unlessThere && errors.Is(a.Err, kerr.TopicAlreadyExists):
			s.say("%s exists already.", a.Topic)
		default:
			err = errors.Join(err, explain(a.Err, a.ErrMessage))
		}
	}
	return errors.Join(err, s.report("made", made))
}

func (s *Session) deleteTopics(ctx context.Context, names []string, ifThere bool) error {
	if !ifThere {
		found, err := s.admin.ListTopicsWithInternal(ctx)
		if err != nil {
			return err
		}
		for _, name := range names {
			if !found.Has(name) {
				return missing("topic", name, found.Names(), "topic")
			}
		}
	}
	answers, err := s.admin.DeleteTopics(ctx, names...)
	if err != nil {
		return err
	}
	var deleted []string
	for _, name := range slices.Sorted(maps.Keys(answers)) {
		a := answers[name]
		if a.Err == nil {
			deleted = append(deleted, a.Topic)
			s.say("%s is deleted.", a.Topic)
		} else if !errors.Is(a.Err, kerr.UnknownTopicOrPartition) {
			err = errors.Join(err, explain(a.Err, a.ErrMessage))
		}
	}
	return errors.Join(err, s.report("deleted", deleted))
}
