package clusterlink

import (
	"context"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

const (
	// requestTimeout limits a request to the source or to this cluster, except for fetches.
	requestTimeout = 10 * time.Second
	// minBackoff and maxBackoff limit the time between two attempts.
	minBackoff, maxBackoff = 100 * time.Millisecond, 5 * time.Second
)

// Node is the part of *cluster.Node that links use.
type Node interface {
	NodeID() int32
	WallMillis() int64
	Image() *metadata.Image
	AwaitImage(ctx context.Context, ok func(*metadata.Image) bool) error
	CatchUp(ctx context.Context) error
	Subscribe(func(metadata.Delta, *metadata.Image))
	Do(ctx context.Context, op metadata.Operation) (any, error)
	Partition(topic string, partition int32) (*replica.Partition, error)
}

// Deps is what links need from their broker.
type Deps struct {
	Node   Node
	Static *config.Static
	Log    *slog.Logger
	// Request sends a request to a broker of this cluster, with all permissions. The caller sets the version.
	Request func(ctx context.Context, broker int32, r kmsg.Request) (kmsg.Response, error)
	// Coordinator returns the coordinator for a key, such as a group ID, of an internal topic. It creates the topic if
	// necessary.
	Coordinator func(ctx context.Context, topic, key string) (int32, error)
	// Adopt registers the source cluster's producer ID and epoch for a transactional ID with this broker's transaction
	// coordinator. It returns an error code.
	Adopt func(ctx context.Context, id string, producerID int64, epoch int16, timeoutMillis int32) int16
	// Schemas is this cluster's schema registry, which stores its data in SchemasTopic.
	Schemas      Registry
	SchemasTopic string
	// AllowedTokenURLs lists the OAuth token endpoints that callers of the HTTP API may give to a link.
	AllowedTokenURLs []string
}

// Service runs all cluster links on one broker.
type Service struct {
	Deps
	network network
	// credentials outlive the link instances, which every command and every change of a link creates again.
	credentials kafkaclient.CredentialCache
	// creating holds the names of the topics that this broker is creating at a source.
	creating sync.Map
	// changed is signaled after each metadata change that may concern a link.
	changed *wake.Broadcaster
	// links are the running links by name. Only Run replaces the map.
	links atomic.Pointer[map[string]*link]
}

// New returns a Service. It starts nothing.
func New(deps Deps) *Service {
	s := &Service{Deps: deps, network: kafkaNetwork{}, changed: wake.NewBroadcaster()}
	s.links.Store(&map[string]*link{})
	return s
}

// Run runs the links that are in the metadata until ctx is canceled.
func (s *Service) Run(ctx context.Context) error {
	s.Node.Subscribe(func(d metadata.Delta, img *metadata.Image) {
		if img.HasLinks() || slices.ContainsFunc(d.Configs, metadata.IsLinkResource) {
			s.changed.Broadcast()
		}
	})
	for {
		changed := s.changed.Wait()
		s.runLinks(ctx, s.Node.Image().Links())
		select {
		case <-ctx.Done():
			s.runLinks(ctx, nil)
			return nil
		case <-changed:
		}
	}
}

// runLinks stops the links that were removed or changed, and starts those that are not running.
func (s *Service) runLinks(ctx context.Context, wanted []metadata.Link) {
	next := map[string]*link{}
	for name, l := range s.runningLinks() {
		if slices.ContainsFunc(wanted, func(w metadata.Link) bool { return reflect.DeepEqual(w, l.Link) }) {
			next[name] = l
		} else {
			l.stop()
		}
	}
	for _, w := range wanted {
		if next[w.Name] == nil {
			next[w.Name] = s.newLink(ctx, w)
			next[w.Name].start()
		}
	}
	s.links.Store(&next)
}

// runningLinks returns the links that this broker runs. They may briefly lag behind the metadata.
func (s *Service) runningLinks() map[string]*link { return *s.links.Load() }

// link is the runtime state of a cluster link on this broker. A link that changes is stopped and replaced.
type link struct {
	metadata.Link
	*Service
	log        *slog.Logger
	selection  selection
	source     *source
	mirrors    *mirrorManager
	forwarder  *forwarder
	moves      groupMoves
	ownCommits ownCommits
	firstSeen  firstSeen
	// verifiedSchemas has the versions, as SUBJECT/VERSION, that are known to equal those in the source's registry.
	verifiedSchemas sync.Map
	schemaRefresh   schemaRefresh

	ctx    context.Context
	cancel context.CancelFunc
	// mu prevents new tasks from starting after stop has begun waiting for the running ones.
	mu    sync.Mutex
	tasks sync.WaitGroup
}

// newLink returns a link that runs no tasks yet. Admin commands create their own instance, so that they do not depend
// on the one that Run manages. The caller must stop the returned link.
func (s *Service) newLink(ctx context.Context, spec metadata.Link) *link {
	l := &link{Link: spec, Service: s, log: s.Log.With("link", spec.Name), source: s.newSource(spec)}
	l.selection, _ = newSelection(spec) // the patterns were validated before the link was stored
	l.mirrors, l.forwarder = newMirrorManager(l), newForwarder(l)
	l.schemaRefresh.busy = make(chan struct{}, 1)
	l.ctx, l.cancel = context.WithCancel(ctx)
	return l
}

func (l *link) start() {
	l.log.Info("starting cluster link", "from", l.From, "topics", l.Topics, "paused", l.Paused)
	l.spawn(l.confirm)
	l.spawn(l.runPromotions)
	l.spawn(l.reportDrained)
	l.spawn(l.importTransactionalIDs)
	if l.Restored && !l.Ending {
		l.log.Warn("cluster link is paused, because it was restored from a backup or snapshot. Run " +
			"'kbroker follow resume' or 'kbroker follow stop'")
	}
	l.spawn(l.coordinate)
	if l.runs(mirrorRecords) { // this changes only with the link's fields, which restarts the link
		l.spawn(l.mirrors.run)
	}
}

// spawn runs a task in the background, unless the link has stopped.
func (l *link) spawn(task func(context.Context)) (started bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() != nil {
		return false
	}
	l.tasks.Go(func() { task(l.ctx) })
	return true
}

func (l *link) stop() {
	l.forwarder.close(l.ctx)
	l.mu.Lock()
	l.cancel()
	l.mu.Unlock()
	l.tasks.Wait()
	l.source.close()
}

// confirm records in the metadata that this broker has seen the link, and therefore treats its mirror topics as
// read-only. Mirroring starts only after all brokers have confirmed. confirm also clears any reports of delayed
// group joins that this broker left behind before a restart.
func (l *link) confirm(ctx context.Context) {
	state, self := l.state(), l.Node.NodeID()
	stale := state.ClearReports(metadata.ReportWaiting.Of(self))
	for l.change(ctx, stale, state.Confirm(self)) != nil && wake.Sleep(ctx, minBackoff) {
	}
}

// do sends an operation to the controller, which applies it.
func (s *Service) do(ctx context.Context, op metadata.Operation) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return s.Node.Do(ctx, op)
}

// isCoordinator reports whether this broker is the link coordinator: the broker with the lowest ID that is neither
// fenced nor draining.
func (s *Service) isCoordinator(img *metadata.Image) bool {
	for _, b := range img.Brokers() {
		if b.Active() {
			return b.ID == s.Node.NodeID()
		}
	}
	return false
}

func (l *link) interval() time.Duration { return millis(l.IntervalMillis) }

func millis(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

func nextBackoff(backoff time.Duration) time.Duration {
	return min(max(2*backoff, minBackoff), maxBackoff)
}
