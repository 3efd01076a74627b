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

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
)

const (
	// askTime bounds a request to the source or to this cluster, but for fetches.
	askTime = 10 * time.Second
	// firstPause and longestPause bound the time between two attempts.
	firstPause, longestPause = 100 * time.Millisecond, 5 * time.Second
)

// Deps is what links need of their broker.
type Deps struct {
	Node   *cluster.Node
	Static *config.Static
	Log    *slog.Logger
	// Ask sends a request to a broker of this cluster, with all rights. The caller sets the version.
	Ask func(ctx context.Context, broker int32, r kmsg.Request) (kmsg.Response, error)
	// Coordinator returns the broker that coordinates a key of an internal topic, and makes the topic if necessary.
	Coordinator func(ctx context.Context, topic, key string) (int32, error)
	// Adopt tells this broker's coordinator of a transactional id's producer. It returns an error code.
	Adopt func(ctx context.Context, id string, producerID int64, epoch int16, timeoutMillis int32) int16
}

// Service runs a broker's part of all links.
type Service struct {
	Deps
	// news announces each change of the metadata that may concern a link.
	news *wake.Broadcaster
	// links are those that run, by name. Only Run replaces the map.
	links atomic.Pointer[map[string]*link]
	// forwards has an element for each batch on its way to a source.
	forwards chan struct{}
}

// New makes a Service, and starts nothing.
func New(deps Deps) *Service {
	s := &Service{Deps: deps, news: wake.NewBroadcaster(), forwards: make(chan struct{}, maxForwards)}
	s.links.Store(&map[string]*link{})
	return s
}

// Run runs the links that the metadata have, until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	s.Node.Subscribe(func(d metadata.Delta, img *metadata.Image) {
		if img.HasLinks() || slices.ContainsFunc(d.Configs, metadata.AboutLinks) {
			s.news.Broadcast()
		}
	})
	for {
		news := s.news.Wait()
		s.runLinks(ctx, s.Node.Image().Links())
		select {
		case <-ctx.Done():
			s.runLinks(ctx, nil)
			return nil
		case <-news:
		}
	}
}

// runLinks ends the links that are gone or have changed, and starts those that don't run.
func (s *Service) runLinks(ctx context.Context, wanted []metadata.Link) {
	old, next := *s.links.Load(), map[string]*link{}
	for name, l := range old {
		if slices.ContainsFunc(wanted, func(w metadata.Link) bool { return reflect.DeepEqual(w, l.Link) }) {
			next[name] = l
		} else {
			l.stop()
		}
	}
	for _, w := range wanted {
		if next[w.Name] == nil {
			next[w.Name] = s.startLink(ctx, w)
		}
	}
	s.links.Store(&next)
}

// running returns a link that this broker runs; nil if it doesn't, or not yet.
func (s *Service) running(name string) *link { return (*s.links.Load())[name] }

// link is a link as one broker runs it. A link that changes is stopped and started again.
type link struct {
	metadata.Link
	*Service
	log    *slog.Logger
	choice choice
	source *source
	copier *copier
	moves  groupMoves

	ctx    context.Context
	cancel context.CancelFunc
	// mu keeps jobs from being added once stop waits for them.
	mu   sync.Mutex
	jobs sync.WaitGroup
}

func (s *Service) startLink(ctx context.Context, spec metadata.Link) *link {
	l := &link{Link: spec, Service: s, log: s.Log.With("link", spec.Name), source: newSource(spec)}
	l.choice, _ = newChoice(spec) // it was checked before it was stored
	l.copier = newCopier(l)
	l.ctx, l.cancel = context.WithCancel(ctx)
	l.log.Info("following", "from", spec.From, "topics", spec.Topics, "paused", spec.Paused)
	l.spawn(l.confirm)
	l.spawn(l.promoteTopics)
	l.spawn(l.adoptTransactions)
	if !spec.Paused {
		l.spawn(l.copier.run)
		l.spawn(l.steward)
	}
	return l
}

// spawn runs a job in the background, unless the link has stopped.
func (l *link) spawn(job func(context.Context)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() == nil {
		l.jobs.Go(func() { job(l.ctx) })
	}
}

func (l *link) stop() {
	l.mu.Lock()
	l.cancel()
	l.mu.Unlock()
	l.jobs.Wait()
	l.source.close()
}

// confirm tells the controller that this broker keeps copies read-only. No topic is copied before all brokers have.
func (l *link) confirm(ctx context.Context) {
	for l.note(ctx, map[string]string{metadata.BrokerNote(l.Node.NodeID()): "confirmed"}) != nil &&
		sleep(ctx, firstPause, nil) {
	}
}

// note writes those of the notes that differ from what is there.
func (l *link) note(ctx context.Context, notes map[string]string) error {
	img, changed := l.Node.Image(), map[string]string{}
	for name, text := range notes {
		if is, _ := img.LinkNote(l.Name, name); is != text {
			changed[name] = text
		}
	}
	if len(changed) == 0 {
		return nil
	}
	_, err := l.do(ctx, metadata.SetLinkNotes{Link: l.Name, Notes: changed})
	return err
}

// do has the controller carry out an operation.
func (s *Service) do(ctx context.Context, op metadata.Operation) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	return s.Node.Do(ctx, op)
}

// isSteward says whether this broker is the active one with the lowest id.
func (s *Service) isSteward(img *metadata.Image) bool {
	for _, b := range img.Brokers() {
		if b.Active() {
			return b.ID == s.Node.NodeID()
		}
	}
	return false
}

func (l *link) interval() time.Duration { return time.Duration(l.IntervalMillis) * time.Millisecond }

// sleep waits for a time, or for a signal. It returns false if ctx has ended.
func sleep(ctx context.Context, d time.Duration, signal <-chan struct{}) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-t.C:
	case <-signal:
	}
	return ctx.Err() == nil
}

// longer returns the pause after the next failure.
func longer(pause time.Duration) time.Duration { return min(max(2*pause, firstPause), longestPause) }
