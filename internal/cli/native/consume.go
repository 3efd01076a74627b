package native

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/base/errno"
	"github.com/kbroker/kbroker/internal/base/offsets"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/cli/lookup"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

const (
	// outputBuffer is the size of the buffer for standard output.
	outputBuffer = 64 << 10
	// idleTime is how long the command waits for a record before it checks whether any records remain.
	idleTime = 250 * time.Millisecond
	// defaultTimeout is the default of --timeout: how long the command waits for the next record while some are still
	// unread. It exceeds the default session timeout of 45 seconds, so that the group has time to evict a killed member
	// and reassign its partitions. Unlike an explicit timeout, it excludes the time during which a response arrives.
	defaultTimeout = time.Minute
)

func (s *Session) consumeCommand() *cobra.Command {
	var from, isolation string
	r := &consumeRun{Session: s, schemas: s.newDecoder(), withheldAt: map[topicPartition]int64{}}
	cmd := &cobra.Command{Use: "consume TOPIC...", Short: "Print the records of topics", Args: cobra.MinimumNArgs(1),
		Long: "Print the records that the topics contain when the command starts, then exit. If the command cannot read " +
			"all of them, the exit code is 1. With --follow, the command keeps waiting for new records. With several " +
			"topics, each line of text starts with the topic and a tab.\n\nKeys and values that have a schema ID are " +
			"decoded and printed as JSON. For Protobuf without a schema ID, pass --proto-file and --message.",
		Example: "  kbroker consume orders\n  kbroker consume orders --from 10m --json\n" +
			"  kbroker consume orders --group billing --follow",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if r.from, err = offsets.ParseRelativePosition(from, time.Now()); err != nil {
				return fmt.Errorf("--from: %w", err)
			}
			r.topics, r.showsTopic = slices.Compact(slices.Sorted(slices.Values(args))), len(args) > 1
			r.fromGiven = cmd.Flags().Changed("from")
			if r.committed, err = s.readsCommitted(isolation, cmd.Flags().Changed("isolation-level")); err != nil {
				return err
			}
			switch {
			case r.group != "" && len(r.only) > 0:
				return errors.New("--partition cannot be used with --group, because the group assigns the partitions")
			case r.maxRecords < 0 || r.timeout < 0:
				return errors.New("--count and --timeout must not be negative. For the last N records, use --from -N")
			}
			if err := r.schemas.applyFlags(); err != nil {
				return err
			}
			defer r.schemas.close()
			return r.run(cmd.Context())
		}}
	f := cmd.Flags()
	f.StringVar(&from, "from", "start", "The `POSITION` to start at: "+positionUsage)
	f.StringVarP(&r.group, "group", "g", "",
		"Join this consumer `GROUP`, resume from its committed offsets, and commit the offsets of printed records.")
	f.Int64VarP(&r.maxRecords, "count", "n", 0, "Exit after `N` records in total.")
	f.BoolVarP(&r.follow, "follow", "f", false, "Keep waiting for new records.")
	f.Int32SliceVarP(&r.only, "partition", "p", nil, "Consume only these partitions of each topic.")
	f.Var(text.NewDurationFlag(&r.timeout, 0), "timeout",
		"Exit if no record arrives for this long. The default is 1m, not counting the time during which a response "+
			"arrives, or no limit with --follow.")
	f.StringVar(&isolation, "isolation-level", "read_uncommitted",
		"Isolation `LEVEL`. read_committed skips the records of open and aborted transactions. It overrides "+
			"isolation.level in --client-config.")
	r.schemas.addFlags(f)
	s.addRegistryFlags(f)
	cmd.MarkFlagsMutuallyExclusive("bytes", "registry-url")
	return cmd
}

// readsCommitted reports whether the isolation level is read_committed. level is the value of the flag. If that wasn't
// given, the level in --client-config takes its place.
func (s *Session) readsCommitted(level string, isGiven bool) (bool, error) {
	file, err := s.flags.File()
	if err != nil {
		return false, err
	}
	source := "--isolation-level"
	if ofFile := strings.TrimSpace(file.Properties["isolation.level"]); ofFile != "" && !isGiven {
		source, level = "isolation.level", ofFile
	}
	committed := strings.EqualFold(level, "read_committed")
	if !committed && !strings.EqualFold(level, "read_uncommitted") {
		return false, fmt.Errorf("invalid %s %q: must be read_committed or read_uncommitted", source, level)
	}
	return committed, nil
}

// consumeRun is one run of kbroker consume. The session's client sends the admin requests, and the consumer client
// fetches the records.
type consumeRun struct {
	*Session
	topics     []string // sorted
	showsTopic bool
	from       offsets.Position
	fromGiven  bool
	group      string // "" for none
	maxRecords int64  // 0 for all
	follow     bool
	only       []int32       // the selected partitions; empty for all
	committed  bool          // only records of committed transactions
	timeout    time.Duration // 0 for the default

	schemas  *recordDecoder
	consumer *kgo.Client
	count    int64 // number of printed records
	lastErr  error // the last retriable error
	waits    waits
	idle     kafkaclient.IdleTimer // watches the consumer
	// withheldAt holds, by partition, the position at the last notice about an open transaction.
	withheldAt map[topicPartition]int64

	// mu guards the following fields, because the group's callbacks run concurrently with the poll loop.
	mu sync.Mutex
	// spans holds each partition's offset range at the time the command started. span.at is the next offset to print.
	spans map[topicPartition]*span
	// assigned holds the partitions assigned to this member. Without a group, it holds all partitions.
	assigned map[topicPartition]bool
	// joined is set once this member has an assignment, which may be empty.
	joined bool
}

func (r *consumeRun) run(ctx context.Context) (err error) {
	if err := r.connect(ctx); err != nil {
		return err
	}
	defer r.client.Close()
	opts, err := r.prepare(ctx)
	if err != nil {
		return err
	}
	if r.complete() {
		r.announceWithheld(ctx)
		return nil
	}
	r.wrap = r.idle.Watch
	if r.consumer, err = r.dial(ctx, opts...); err != nil {
		return err
	}
	defer r.leave()
	if r.group != "" {
		// Ignore SIGPIPE, which would end the process without a LeaveGroup request and so delay the group's next rebalance.
		signal.Ignore(syscall.SIGPIPE)
	}
	stopWatching := r.watchWithheld(ctx)
	err = r.read(ctx)
	stopWatching()
	if errno.Is(err, syscall.EPIPE) { // standard output was closed, for example by head
		return r.commit()
	}
	err = errors.Join(err, r.commit())
	if err == nil && !r.countReached() {
		r.announceWithheld(ctx)
	}
	return err
}

// prepare looks up the partitions' offsets and returns the consumer's options.
func (r *consumeRun) prepare(ctx context.Context) (opts []kgo.Opt, err error) {
	// Control records are needed to detect the end of a partition whose last offsets are transaction markers.
	opts = []kgo.Opt{kgo.KeepControlRecords()}
	ends := r.admin.ListEndOffsets
	if r.committed {
		ends, opts = r.admin.ListCommittedOffsets, append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	if r.spans, err = r.Session.spans(ctx, r.topics, r.only, r.from, ends); err != nil {
		return nil, err
	}
	if !r.follow {
		// Disable the offset reset, so that the command fails if records are deleted before it has read them.
		opts = append(opts, kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	}
	r.assigned = map[topicPartition]bool{}
	if r.group != "" {
		return append(opts, r.membership()...), nil
	}
	r.joined = true
	wanted := map[topicPartition]kgo.Offset{}
	for p, s := range r.spans {
		if r.follow || s.at < s.end {
			r.assigned[p], wanted[p] = true, kgo.NewOffset().At(s.at)
		}
	}
	return append(opts, kgo.ConsumePartitions(byTopic(wanted))), nil
}

// remaining returns the partitions whose end offset hasn't been reached, sorted, and their spans.
func (r *consumeRun) remaining() ([]topicPartition, map[topicPartition]span) {
	r.mu.Lock()
	defer r.mu.Unlock()
	open := map[topicPartition]span{}
	for p, s := range r.spans {
		if s.at < s.end {
			open[p] = *s
		}
	}
	return slices.SortedFunc(maps.Keys(open), topicPartition.compare), open
}

// countReached reports whether as many records have been printed as --count allows.
func (r *consumeRun) countReached() bool { return r.maxRecords > 0 && r.count == r.maxRecords }

// complete reports whether all requested records have been printed.
func (r *consumeRun) complete() bool {
	if r.countReached() {
		return true
	}
	left, _ := r.remaining()
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.follow && r.joined && len(left) == 0
}

func (r *consumeRun) read(ctx context.Context) error {
	out := bufio.NewWriterSize(r.Out, outputBuffer)
	r.waits = waits{announced: map[topicPartition]int64{}, probedAt: time.Now(), probeInterval: idleTime}
	r.idle.Restart()
	for lastProgress := time.Now(); !r.complete(); {
		wait, cancel := context.WithTimeout(ctx, idleTime)
		fetches := r.consumer.PollFetches(wait)
		cancel()
		if err := errors.Join(r.print(ctx, out, fetches), r.check(fetches)); err != nil {
			return err
		}
		r.probeWhileFollowing(ctx)
		switch {
		case ctx.Err() != nil:
			return r.unfinished(errors.New("interrupted"))
		case fetches.NumRecords() > 0 || r.skipGapsWhenIdle(ctx):
			lastProgress = time.Now()
			r.idle.Restart()
		case !r.follow && r.restAssignedToOthers(ctx):
			return nil
		case r.hasTimedOut(lastProgress):
			timedOut := fmt.Errorf("no record arrived for %s", cmp.Or(r.timeout, defaultTimeout))
			return r.unfinished(errors.Join(timedOut, r.lastErr))
		}
	}
	return nil
}

// skipGapsWhenIdle calls skipGaps unless a response is arriving, with which the probes would compete for the network.
func (r *consumeRun) skipGapsWhenIdle(ctx context.Context) bool {
	return !r.follow && !r.idle.IsReceiving() && r.skipGaps(ctx)
}

// hasTimedOut reports whether the command has waited too long for a record.
func (r *consumeRun) hasTimedOut(lastProgress time.Time) bool {
	if r.timeout > 0 {
		return time.Since(lastProgress) >= r.timeout
	}
	return !r.follow && r.idle.Idle() >= defaultTimeout
}

// print prints the fetched records that are within the requested range. The partitions' positions advance only after
// the output has been flushed.
func (r *consumeRun) print(ctx context.Context, out *bufio.Writer, fetches kgo.Fetches) error {
	_, open := r.remaining()
	reached := map[topicPartition]int64{}
	var err error
	fetches.EachPartition(func(fetched kgo.FetchTopicPartition) {
		if err == nil {
			err = r.printPartition(ctx, out, fetched, open, reached)
		}
	})
	if err != nil {
		return err
	}
	if err := out.Flush(); err != nil {
		return err
	}
	r.advance(reached)
	return nil
}

// printPartition prints one partition's part of a poll, and notes its next position in reached.
func (r *consumeRun) printPartition(ctx context.Context, out *bufio.Writer, fetched kgo.FetchTopicPartition,
	open map[topicPartition]span, reached map[topicPartition]int64) error {
	if len(fetched.Records) == 0 || r.countReached() {
		return nil
	}
	p := topicPartition{fetched.Topic, fetched.Partition}
	s, wanted := open[p]
	var next int64
	for _, one := range fetched.Records {
		if r.countReached() {
			break
		}
		if !r.follow && (!wanted || one.Offset >= s.end) {
			next = s.end // the record was produced after the command started
			r.consumer.PauseFetchPartitions(map[string][]int32{p.topic: {p.partition}})
			break
		}
		next = one.Offset + 1
		if one.Attrs.IsControl() {
			continue
		}
		if err := r.printRecord(ctx, out, one); err != nil {
			return err
		}
		r.count++
	}
	reached[p] = next
	return nil
}

// advance records the partitions' new positions and marks them for the group's next commit.
func (r *consumeRun) advance(reached map[topicPartition]int64) {
	marks := map[topicPartition]kgo.EpochOffset{}
	r.mu.Lock()
	for p, at := range reached {
		if s := r.spans[p]; s != nil {
			s.at = max(s.at, at)
		}
		if r.assigned[p] {
			marks[p] = kgo.EpochOffset{Epoch: -1, Offset: at}
		}
	}
	r.mu.Unlock()
	r.consumer.MarkCommitOffsets(byTopic(marks))
}

// check returns the first fatal error in a poll's results. It ignores retriable errors, and errors of partitions that
// no longer need to be read.
func (r *consumeRun) check(fetches kgo.Fetches) error {
	_, open := r.remaining()
	for _, e := range fetches.Errors() {
		p := topicPartition{e.Topic, e.Partition}
		_, wanted := open[p]
		_, ofGroup := errors.AsType[*kgo.ErrGroupSession](e.Err)
		kafkaErr, isKafkaErr := errors.AsType[*kerr.Error](e.Err)
		corrupt := kafkaclient.CorruptBatch(r.nameOf(p), e.Err)
		switch {
		case errors.Is(e.Err, context.DeadlineExceeded) || errors.Is(e.Err, context.Canceled):
		case e.Partition >= 0 && e.Topic != "" && !wanted && !r.follow:
		case errors.Is(e.Err, kerr.OffsetOutOfRange):
			return r.unfinished(fmt.Errorf("records of %s were deleted before they were read", r.nameOf(p)))
		case ofGroup && (!isKafkaErr || kafkaErr.Retriable || errors.Is(kafkaErr, kerr.UnknownMemberID)):
			// This error isn't fatal, because the member will rejoin its group.
			r.lastErr = e.Err
		case corrupt != nil && r.countReached():
		case corrupt != nil:
			return corrupt
		case r.follow:
			return e.Err
		default:
			return r.unfinished(e.Err)
		}
	}
	return nil
}

// skipGaps advances each partition's position past offsets that have no record, such as those removed by compaction. It
// reports whether any position moved.
func (r *consumeRun) skipGaps(ctx context.Context) bool {
	left, open := r.remaining()
	if len(left) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, min(requestTimeout, cmp.Or(r.timeout, requestTimeout)))
	defer cancel()
	details, err := r.lookupTopics(ctx, topicsOf(left))
	if err != nil {
		r.lastErr = err
		return false
	}
	reached := map[topicPartition]int64{}
	for _, p := range left {
		if !r.isAssigned(p) {
			continue
		}
		next, err := lookup.NextRecord(ctx, r.client, details[p.topic], p.partition, open[p].at, r.committed)
		if err != nil {
			r.lastErr = fmt.Errorf("%s: %w", r.nameOf(p), err)
			r.announceWait(p, open[p].at, err)
		} else if next > open[p].at {
			reached[p] = min(next, open[p].end)
		}
	}
	r.advance(reached)
	return len(reached) > 0
}

// topicsOf returns the topics of sorted partitions.
func topicsOf(partitions []topicPartition) []string {
	topics := make([]string, len(partitions))
	for i, p := range partitions {
		topics[i] = p.topic
	}
	return slices.Compact(topics)
}

// nameOf returns a partition's name for messages. It includes the topic if there are several.
func (r *consumeRun) nameOf(p topicPartition) string {
	if r.showsTopic {
		return p.String()
	}
	return fmt.Sprintf("partition %d", p.partition)
}

// maxListedPartitions is the maximum number of partitions that an error lists.
const maxListedPartitions = 5

// unfinished returns the error to report when the command stops before it has reached the end offsets. It returns nil
// with --follow, or if the end offsets were reached.
func (r *consumeRun) unfinished(why error) error {
	left, open := r.remaining()
	if r.follow || r.complete() {
		return nil
	}
	var where []string
	for _, p := range left[:min(len(left), maxListedPartitions)] {
		where = append(where, fmt.Sprintf("%s is at offset %d of %d", r.nameOf(p), open[p].at, open[p].end))
	}
	if more := len(left) - maxListedPartitions; more > 0 {
		where = append(where, fmt.Sprintf("%d more", more))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.joined {
		where = []string{"this member has not joined the group"}
	}
	return fmt.Errorf("stopped before the end of %s after %s (%s): %w", text.Some(r.topics, maxListedPartitions),
		text.Counted(int(r.count), "record"), strings.Join(where, ", "), why)
}
