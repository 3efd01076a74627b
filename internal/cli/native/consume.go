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

	"github.com/kbroker/kbroker/internal/base/offsets"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

const (
	// outputBuffer is how many bytes of records are written at once.
	outputBuffer = 64 << 10
	// quietTime is how long no record comes until the command looks whether there are any left.
	quietTime = 250 * time.Millisecond
	// defaultTimeout is how long the command waits for records that are there. A group waits 45 seconds for a member
	// that was killed.
	defaultTimeout = time.Minute
)

func (s *Session) consumeCommand() *cobra.Command {
	var from, isolation string
	var asBytes bool
	r := &reading{Session: s}
	cmd := &cobra.Command{Use: "consume TOPIC", Short: "Read records",
		Long: "Prints the records that there are, and ends. If it can't get to the end that the topic had when it began, " +
			"it says so, and its exit code is 1.\nWith --follow it waits for more. " +
			"Keys and values that name a schema are shown as JSON.", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if r.from, err = offsets.ParseRelativePosition(from, time.Now()); err != nil {
				return fmt.Errorf("from: %w", err)
			}
			r.topic, r.fromGiven = args[0], cmd.Flags().Changed("from")
			r.committed = strings.EqualFold(isolation, "read_committed")
			switch {
			case !r.committed && !strings.EqualFold(isolation, "read_uncommitted"):
				return fmt.Errorf("isolation-level: %q isn't known (allowed: read_committed, read_uncommitted)", isolation)
			case r.group != "" && len(r.only) > 0:
				return errors.New("partition: not together with --group, which decides who reads which")
			case r.most < 0 || r.timeout < 0:
				return errors.New("count and timeout can't be negative; --from -N begins with the last N records")
			}
			if r.schemas = s.decoding(); asBytes {
				r.schemas.codec = nil
			}
			defer r.schemas.close()
			return r.run(cmd.Context())
		}}
	f := cmd.Flags()
	f.StringVar(&from, "from", "start",
		"Where to begin: start, end, an offset, the last N records as -N, a time, or a duration ago such as 10m.")
	f.StringVarP(&r.group, "group", "g", "", "Read as a member of this group, from where it is, and commit.")
	f.Int64VarP(&r.most, "count", "n", 0, "End after so many records.")
	f.BoolVarP(&r.follow, "follow", "f", false, "Wait for more records.")
	f.Int32SliceVarP(&r.only, "partition", "p", nil, "Only these partitions.")
	f.Var(text.NewDurationFlag(&r.timeout, 0), "timeout",
		"End when no record has come for so long (default: 1m; with --follow, never).")
	f.StringVar(&isolation, "isolation-level", "read_uncommitted",
		"read_committed leaves out the records of open and aborted transactions.")
	f.BoolVar(&asBytes, "bytes", false, "Don't decode records by their schemas.")
	s.addRegistryFlag(f)
	cmd.MarkFlagsMutuallyExclusive("bytes", "registry-url")
	return cmd
}

// reading is one run of kbroker consume. The session's client asks about the topic, and consumer fetches.
type reading struct {
	*Session
	topic     string
	from      offsets.Position
	fromGiven bool
	group     string // "" for none
	most      int64  // 0 for all
	follow    bool
	only      []int32 // partitions; none for all
	committed bool    // only records of committed transactions
	timeout   time.Duration

	schemas  *decoding
	consumer *kgo.Client
	count    int64 // of printed records
	trouble  error // what last went wrong that may pass

	// mu guards what follows: a group's callbacks run beside the loop.
	mu sync.Mutex
	// spans has the partitions as they were at the beginning. at is the next offset to print.
	spans map[int32]*span
	// mine are the partitions that the group has given to this member; without a group, all.
	mine map[int32]bool
	// joined says that the group has given this member its share, which may be empty.
	joined bool
}

func (r *reading) run(ctx context.Context) (err error) {
	if err := r.connect(ctx); err != nil {
		return err
	}
	defer r.client.Close()
	opts, err := r.prepare(ctx)
	if err != nil || r.complete() {
		return err
	}
	if r.consumer, err = r.dial(ctx, opts...); err != nil {
		return err
	}
	defer r.leave()
	if r.group != "" {
		signal.Ignore(syscall.SIGPIPE) // a member that dies keeps its group waiting
	}
	if err = r.read(ctx); errors.Is(err, syscall.EPIPE) {
		err = nil // nobody reads any more, as with head
	}
	return errors.Join(err, r.commit())
}

// prepare looks up where the partitions begin and end, and returns the options of the consumer.
func (r *reading) prepare(ctx context.Context) (opts []kgo.Opt, err error) {
	// Markers show that the last offsets of a transaction are passed.
	opts = []kgo.Opt{kgo.KeepControlRecords()}
	ends := r.admin.ListEndOffsets
	if r.committed {
		ends, opts = r.admin.ListCommittedOffsets, append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	if r.spans, err = r.Session.spans(ctx, r.topic, r.only, r.from, ends); err != nil {
		return nil, err
	}
	if !r.follow {
		r.timeout = cmp.Or(r.timeout, defaultTimeout)
		opts = append(opts, kgo.ConsumeResetOffset(kgo.NoResetOffset())) // records that go meanwhile are an error
	}
	r.mine = map[int32]bool{}
	if r.group != "" {
		return append(opts, r.membership()...), nil
	}
	r.joined = true
	wanted := map[int32]kgo.Offset{}
	for p, s := range r.spans {
		if r.follow || s.at < s.end {
			r.mine[p], wanted[p] = true, kgo.NewOffset().At(s.at)
		}
	}
	return append(opts, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{r.topic: wanted})), nil
}

// left returns the partitions whose end isn't reached, in order, with the next offset of each.
func (r *reading) left() ([]int32, map[int32]span) {
	r.mu.Lock()
	defer r.mu.Unlock()
	open := map[int32]span{}
	for p, s := range r.spans {
		if s.at < s.end {
			open[p] = *s
		}
	}
	return slices.Sorted(maps.Keys(open)), open
}

// complete says whether all is printed that was asked for.
func (r *reading) complete() bool {
	if r.most > 0 && r.count == r.most {
		return true
	}
	left, _ := r.left()
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.follow && r.joined && len(left) == 0
}

func (r *reading) read(ctx context.Context) error {
	out := bufio.NewWriterSize(r.Out, outputBuffer)
	for heard := time.Now(); !r.complete(); {
		wait, cancel := context.WithTimeout(ctx, quietTime)
		fetches := r.consumer.PollFetches(wait)
		cancel()
		if err := errors.Join(r.print(ctx, out, fetches), r.check(fetches)); err != nil {
			return err
		}
		switch {
		case ctx.Err() != nil:
			return r.unfinished(errors.New("interrupted"))
		case fetches.NumRecords() > 0:
			heard = time.Now()
		case !r.follow && r.passGaps(ctx):
			heard = time.Now()
		case !r.follow && r.restIsOthers(ctx):
			return nil
		case r.timeout > 0 && time.Since(heard) >= r.timeout:
			return r.unfinished(errors.Join(fmt.Errorf("no record came for %s", r.timeout), r.trouble))
		}
	}
	return nil
}

// print prints the records that belong to the command. They count as read once they are written.
func (r *reading) print(ctx context.Context, out *bufio.Writer, fetches kgo.Fetches) error {
	_, open := r.left()
	reached := map[int32]int64{}
	for one := range fetches.RecordsAll() {
		if r.most > 0 && r.count == r.most {
			break
		}
		if s, wanted := open[one.Partition]; !r.follow && (!wanted || one.Offset >= s.end) {
			reached[one.Partition] = s.end // the record came after the command had begun
			r.consumer.PauseFetchPartitions(map[string][]int32{r.topic: {one.Partition}})
			continue
		}
		reached[one.Partition] = one.Offset + 1
		if one.Attrs.IsControl() {
			continue
		}
		if err := r.printRecord(ctx, out, one); err != nil {
			return err
		}
		r.count++
	}
	if err := out.Flush(); err != nil {
		return err
	}
	r.advance(reached)
	return nil
}

// advance notes how far partitions are read, also for the group's next commit.
func (r *reading) advance(reached map[int32]int64) {
	marks := map[int32]kgo.EpochOffset{}
	r.mu.Lock()
	for p, at := range reached {
		if s := r.spans[p]; s != nil {
			s.at = max(s.at, at)
		}
		if r.mine[p] {
			marks[p] = kgo.EpochOffset{Epoch: -1, Offset: at}
		}
	}
	r.mu.Unlock()
	r.consumer.MarkCommitOffsets(map[string]map[int32]kgo.EpochOffset{r.topic: marks})
}

// check returns the first error of a poll that matters and won't pass by itself.
func (r *reading) check(fetches kgo.Fetches) error {
	_, open := r.left()
	for _, e := range fetches.Errors() {
		_, wanted := open[e.Partition]
		_, ofGroup := errors.AsType[*kgo.ErrGroupSession](e.Err)
		refusal, refused := errors.AsType[*kerr.Error](e.Err)
		switch {
		case errors.Is(e.Err, context.DeadlineExceeded) || errors.Is(e.Err, context.Canceled):
		case e.Partition >= 0 && e.Topic != "" && !wanted && !r.follow:
		case errors.Is(e.Err, kerr.OffsetOutOfRange):
			return r.unfinished(fmt.Errorf("records of partition %d were deleted before they were read", e.Partition))
		case ofGroup && (!refused || refusal.Retriable || errors.Is(refusal, kerr.UnknownMemberID)):
			r.trouble = e.Err // the member joins again
		case r.follow:
			return e.Err
		default:
			return r.unfinished(e.Err)
		}
	}
	return nil
}

// passGaps moves on in partitions whose next offsets have no records, and says whether there was such a gap.
func (r *reading) passGaps(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, min(patience, r.timeout))
	defer cancel()
	t, err := r.known(ctx, r.topic)
	if err != nil {
		r.trouble = err
		return false
	}
	left, open := r.left()
	reached := map[int32]int64{}
	for _, p := range left {
		if !r.isMine(p) {
			continue
		}
		next, err := kafkaclient.NextRecord(ctx, r.client, t, p, open[p].at, r.committed)
		if err != nil {
			r.trouble = fmt.Errorf("partition %d: %w", p, err)
		} else if next > open[p].at {
			reached[p] = min(next, open[p].end)
		}
	}
	r.advance(reached)
	return len(reached) > 0
}

// partitionsNamed is how many partitions a message names.
const partitionsNamed = 5

// unfinished returns the error for a command that ends before the end; nil if it has none or is there.
func (r *reading) unfinished(why error) error {
	left, open := r.left()
	if r.follow || r.complete() {
		return nil
	}
	var where []string
	for _, p := range left[:min(len(left), partitionsNamed)] {
		where = append(where, fmt.Sprintf("partition %d is at %d of %d", p, open[p].at, open[p].end))
	}
	if more := len(left) - partitionsNamed; more > 0 {
		where = append(where, fmt.Sprintf("%d more", more))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.joined {
		where = []string{"the group hasn't let this member in"}
	}
	return fmt.Errorf("%d records were read, but not all of %s (%s): %w", r.count, r.topic, strings.Join(where, ", "), why)
}
