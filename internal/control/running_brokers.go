package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/storage"
)

// errNotReady means that no broker is running: all are starting, stopping or being reset.
var errNotReady = &rest.Problem{Status: http.StatusServiceUnavailable, Text: "no broker is ready"}

// latestBroker returns the running broker with the latest metadata.
func (c *Control) latestBroker() (Broker, error) {
	if brokers := c.cfg.Brokers(); len(brokers) > 0 {
		return withLatestMetadata(brokers), nil
	}
	return nil, errNotReady
}

// view returns the running brokers and their latest metadata. It fails if no broker is running.
func (c *Control) view() ([]Broker, *metadata.Image, error) {
	brokers := c.cfg.Brokers()
	if len(brokers) == 0 {
		return nil, nil, errNotReady
	}
	return brokers, withLatestMetadata(brokers).Node().Image(), nil
}

// withLatestMetadata returns the broker with the latest metadata. The list must not be empty.
func withLatestMetadata(brokers []Broker) Broker {
	return slices.MaxFunc(brokers, func(a, b Broker) int {
		return cmp.Compare(a.Node().Image().Index, b.Node().Image().Index)
	})
}

// metadataSpreadTimeout is how long a call waits for a running broker to learn of its change.
const metadataSpreadTimeout = 2 * time.Second

// awaitMetadata waits until the undisturbed brokers have applied the metadata up to index, so that a test's next
// request sees a change on any of them. The change is committed, so a broker that stays behind is no error.
func (c *Control) awaitMetadata(ctx context.Context, index uint64) {
	ctx, cancel := context.WithTimeout(ctx, metadataSpreadTimeout)
	defer cancel()
	running := map[int32]bool{}
	for _, b := range c.listBrokers() {
		running[b.ID] = b.State == BrokerRunning
	}
	for _, b := range c.cfg.Brokers() {
		if running[b.Node().NodeID()] {
			_ = b.Node().AwaitImage(ctx, func(img *metadata.Image) bool { return img.Index >= index })
		}
	}
}

// leaderOf returns the leader replica of a partition according to the latest metadata. A paused or disconnected broker
// may still consider itself the leader, so its own view is not used.
func leaderOf(brokers []Broker, topic string, partition int32) (*replica.Partition, error) {
	if len(brokers) == 0 {
		return nil, errNotReady
	}
	name := fmt.Sprintf("partition %d of topic %s", partition, topic)
	info := withLatestMetadata(brokers).Node().Image().Partition(topic, partition)
	switch {
	case info == nil:
		return nil, rest.NotFound(name, nil)
	case info.Leader < 0:
		return nil, leaderChanging{&rest.Problem{Status: http.StatusServiceUnavailable, Text: name + " has no leader"}}
	}
	i := slices.IndexFunc(brokers, func(b Broker) bool { return b.Node().NodeID() == info.Leader })
	if i < 0 {
		return nil, inOtherProcess(name, info.Leader)
	}
	if p, err := brokers[i].Node().Partition(topic, partition); err == nil && p.Serving() == nil {
		return p, nil
	}
	return nil, leaderChanging{&rest.Problem{Status: http.StatusServiceUnavailable,
		Text: "the leader of " + name + " is changing"}}
}

// leaderChanging is the error for a partition whose leader is changing.
type leaderChanging struct{ *rest.Problem }

func (l leaderChanging) Unwrap() error { return l.Problem }

// highWatermarkPending is the error for a new leader that has yet to learn which of its records are committed.
type highWatermarkPending struct{ leader *replica.Partition }

func (h highWatermarkPending) Error() string {
	return fmt.Sprintf("the new leader of %s doesn't know its high watermark yet", h.leader.Name())
}

func (highWatermarkPending) Unwrap() error { return replica.ErrOffsetNotAvailable }

// checkHighWatermark returns a transient error while a read of the leader could miss acknowledged records.
func checkHighWatermark(leader *replica.Partition) error {
	if leader.HighWatermarkPending() {
		return highWatermarkPending{leader: leader}
	}
	return nil
}

// errMoved means that a partition's leader changed before anything was written.
var errMoved = errors.New("the leader has changed")

// leaderTimeout is how long to wait for a partition to get a leader.
const leaderTimeout = 15 * time.Second

// retryTransient calls the given function with the running brokers. As long as the function returns a transient error,
// it is retried after each change in the cluster. After leaderTimeout, retryTransient returns that error.
func (c *Control) retryTransient(ctx context.Context, do func([]Broker) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	_, _ = c.await(ctx, func(w *waiter, brokers []Broker) (bool, error) {
		err = errNotReady
		if len(brokers) > 0 {
			err = do(brokers)
		}
		if pending := (highWatermarkPending{}); errors.As(err, &pending) {
			w.watch(pending.leader)
			if !pending.leader.HighWatermarkPending() { // it advanced before the watch began
				wake.Signal(w.woken)
			}
		}
		return !c.isTransient(err), nil
	})
	if p := (*rest.Problem)(nil); c.isTransient(err) && !errors.As(err, &p) {
		return &rest.Problem{Status: http.StatusServiceUnavailable,
			Text: "no new leader or coordinator is available: " + err.Error()}
	}
	return err
}

// onLeader calls do with the leader replica of a partition. During a leader change, it waits for the new leader.
func (c *Control) onLeader(ctx context.Context, topic string, partition int32,
	do func(*replica.Partition) error) error {
	return c.retryTransient(ctx, func(brokers []Broker) error {
		led, err := leaderOf(brokers, topic, partition)
		if err != nil {
			return err
		}
		if err := checkHighWatermark(led); err != nil {
			return err
		}
		return do(led)
	})
}

// isTransient reports whether an error will go away once another broker has taken over or caught up.
func (c *Control) isTransient(err error) bool {
	for _, transient := range []error{errMoved, replica.ErrNotEnoughReplicas, replica.ErrNotLeader,
		replica.ErrOffsetNotAvailable, replica.ErrShuttingDown, coord.ErrNotCoordinator, coord.ErrLoading} {
		if errors.Is(err, transient) {
			return true
		}
	}
	p := (*rest.Problem)(nil)
	leaderStopped := c.cfg.Operator != nil && errors.As(err, &p) && p.Status == http.StatusMisdirectedRequest
	return leaderStopped || errors.As(err, &leaderChanging{})
}

// inOtherProcess returns the error for a resource on a broker in another process.
func inOtherProcess(what string, broker int32) *rest.Problem {
	return &rest.Problem{Status: http.StatusMisdirectedRequest,
		Text: fmt.Sprintf("the leader of %s is broker %d, which runs in another process; send the request there",
			what, broker)}
}

// topicNamed returns a topic, or a Problem that lists the existing topics.
func topicNamed(img *metadata.Image, name string) (*metadata.TopicInfo, error) {
	if t := img.Topic(name); t != nil {
		return t, nil
	}
	return nil, rest.NotFound("topic "+name, slices.DeleteFunc(slices.Clone(img.TopicNames()), metadata.IsInternalTopic))
}

// checkPartition rejects a partition that the topic doesn't have. nil means all partitions.
func checkPartition(t *metadata.TopicInfo, partition *int32) error {
	if partition != nil && (*partition < 0 || int(*partition) >= len(t.Partitions)) {
		return rest.BadRequest("topic %s has no partition %d; its partitions are 0 to %d", t.Name, *partition,
			len(t.Partitions)-1)
	}
	return nil
}

// problemFor converts an error into a Problem that tells the caller what was wrong with the request.
func problemFor(what string, err error) error {
	var apiErr *metadata.APIError
	var kafka *kerr.Error
	switch {
	case errors.Is(err, kerr.NotCoordinator), errors.Is(err, kerr.CoordinatorLoadInProgress),
		errors.Is(err, kerr.CoordinatorNotAvailable):
		return leaderChanging{&rest.Problem{Status: http.StatusServiceUnavailable,
			Text: what + ": its coordinator is changing"}}
	case errors.As(err, &apiErr) && apiErr.Message != "":
		return rest.BadRequest("%s: %s", what, apiErr.Message)
	case errors.As(err, &kafka):
		return rest.BadRequest("%s: %s", what, kafka.Description)
	case errors.Is(err, replica.ErrShuttingDown):
		// The broker also returns this error while a reset is replacing its data.
		return leaderChanging{&rest.Problem{Status: http.StatusServiceUnavailable,
			Text: what + ": the broker is being reset or stopped"}}
	case errors.Is(err, quorum.ErrNoController):
		return &rest.Problem{Status: http.StatusServiceUnavailable, Text: what + ": too few brokers are running to elect a " +
			"controller"}
	case errors.Is(err, quorum.ErrControllerMoved):
		return &rest.Problem{Status: http.StatusServiceUnavailable, Text: what + ": " + err.Error()}
	case errors.Is(err, storage.ErrNoSpace), errors.Is(err, storage.ErrMemoryBudget):
		return &rest.Problem{Status: http.StatusInsufficientStorage, Text: what + ": " + err.Error()}
	case err == nil:
		return nil
	}
	return fmt.Errorf("%s: %w", what, err)
}
