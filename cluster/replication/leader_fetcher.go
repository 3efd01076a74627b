package replication

import (
	"context"
	"errors"
	"os"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/cluster/fetcher"
	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// leaderFetcher performs the I/O for one fetcher. Its goroutine connects, reads responses and appends their records.
// Requests are written by whichever goroutine has a new position to report.
type leaderFetcher struct {
	r      *Replicator
	leader int32
	cancel context.CancelFunc

	mu         sync.Mutex
	core       *fetcher.Fetcher
	partitions map[fetcher.Key]*replica.Partition
	conn       *interbroker.Conn // nil while the fetcher is disconnected
	sending    bool              // set while a goroutine runs the send method; that goroutine also sends new requests
	timer      *time.Timer

	// The fields below are used only by the goroutine of run.
	work          []fetcher.Work
	failureLogged bool // set from the first connection failure until the next response
}

func (f *leaderFetcher) empty() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.core.Empty()
}

func (f *leaderFetcher) follows(key fetcher.Key, leaderEpoch int32) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.core.Follows(key, leaderEpoch)
}

func (f *leaderFetcher) follow(key fetcher.Key, p *replica.Partition, at replica.FollowerPosition, throttled bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.partitions[key] = p
	f.core.Follow(p, at, throttled)
}

func (f *leaderFetcher) unfollow(key fetcher.Key) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.partitions, key)
	f.core.Unfollow(key)
}

// run connects, and reconnects whenever the connection closes, until ctx is done.
func (f *leaderFetcher) run(ctx context.Context) {
	for ctx.Err() == nil {
		err := f.connect(ctx)
		if ctx.Err() != nil {
			return
		}

		f.mu.Lock()
		idle := f.core.Empty()
		now := f.r.cfg.Now()
		backoffMillis := f.core.Disconnect(now) - now
		f.mu.Unlock()

		if !f.failureLogged && !idle {
			f.failureLogged = true
			f.r.cfg.Log.Info("cannot fetch from leader; retrying", "leader", f.leader, "error", err)
		}
		wake.Sleep(ctx, time.Duration(backoffMillis)*time.Millisecond)
	}
}

// connect opens and serves one connection, and returns why it ended.
func (f *leaderFetcher) connect(ctx context.Context) error {
	cfg := &f.r.cfg
	dialing, cancel := context.WithTimeout(ctx, replicaDialTimeout)
	socket, err := cfg.Dial(dialing, f.leader)
	cancel()
	if err != nil {
		return err
	}

	polls := &pollConn{Conn: socket, timeout: f.responseTimeout()}
	clientID := "broker-" + strconv.Itoa(int(cfg.Self)) + "-fetcher"
	// A response's first batch is sent regardless of the limit (FETCH-01), and may be as large as a request.
	maxResponseBytes := int(cfg.Fetcher.ResponseMaxBytes) + cfg.MaxRequestBytes + maxResponseOverheadBytes
	c := interbroker.NewConn(polls, clientID, maxResponseBytes)
	c.KeepLargeBuffer = keepBufferResponses
	defer context.AfterFunc(ctx, c.Close)()

	f.mu.Lock()
	f.conn = c
	f.core.Connect()
	f.mu.Unlock()

	err = f.serve(ctx, c, polls)
	c.Close()

	f.mu.Lock()
	f.conn = nil
	if f.timer != nil {
		f.timer.Stop()
	}
	f.mu.Unlock()
	return err
}

// responseTimeout is how long the leader may send nothing while a response is due, and how long writing a request may
// take.
func (f *leaderFetcher) responseTimeout() time.Duration {
	return min(f.r.cfg.SocketTimeout, maxResponseDelay)
}

// serve is the follower's fetch loop: it sends a fetch, reads the response and applies it, until the connection closes.
func (f *leaderFetcher) serve(ctx context.Context, c *interbroker.Conn, polls *pollConn) error {
	for {
		f.send() // the new fetch offsets acknowledge what the previous round has appended

		polls.poll = time.Duration(f.r.cfg.Fetcher.MaxWaitMillis) * time.Millisecond
		body, err := c.Next()
		if errors.Is(err, os.ErrDeadlineExceeded) && !f.responsesDue() {
			continue // the connection is only idle
		}
		if err != nil {
			return err
		}

		if err := f.handleResponse(body); err != nil {
			return err
		}
		if f.failureLogged {
			f.failureLogged = false
			f.r.cfg.Log.Info("fetching from leader again", "leader", f.leader)
		}
		f.applyAll(ctx)
	}
}

// handleResponse passes a response to the fetcher, which fills f.work.
func (f *leaderFetcher) handleResponse(body []byte) (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.work, err = f.core.HandleResponse(f.r.cfg.Now(), body, f.work[:0])
	return err
}

func (f *leaderFetcher) responsesDue() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.core.HasInFlight()
}

// applyAll applies f.work. Logs whose start offsets advance concurrently share their fsyncs, and the other partitions
// are acknowledged before that.
func (f *leaderFetcher) applyAll(ctx context.Context) {
	defer clear(f.work)
	var advancing []*fetcher.Work
	for i := range f.work {
		if w := &f.work[i]; w.AdvancesStart() {
			advancing = append(advancing, w)
		} else {
			f.apply(ctx, w)
		}
	}
	if len(advancing) == 0 {
		return
	}

	f.send()
	var g errgroup.Group
	g.SetLimit(maxConcurrentAdvances)
	for _, w := range advancing {
		g.Go(func() error {
			f.apply(ctx, w)
			return nil
		})
	}
	_ = g.Wait() // the goroutines always return nil
}

// apply applies one Work and reports its result. Truncations and fsyncs run in the background.
func (f *leaderFetcher) apply(ctx context.Context, w *fetcher.Work) {
	f.mu.Lock()
	p := f.partitions[w.Key()]
	f.mu.Unlock()
	if p == nil {
		return
	}
	if w.Truncates() {
		f.truncateInBackground(ctx, *w, p)
		return
	}

	err := w.Apply(p)
	if discard, ok := w.FollowUp(err); ok {
		f.truncateInBackground(ctx, discard, p)
		return
	}
	needsSync := err == nil && w.Moves() && f.r.cfg.Fsync
	if !needsSync {
		f.report(w, p, err)
		return
	}

	// Reporting lets the next fetch acknowledge the records, so it must wait until they are durable.
	applied := w.Done()
	f.r.diskJobs.Go(&f.r.running, func() {
		err := p.SyncFollower()
		f.report(&applied, p, err)
		f.send()
	})
}

// report passes the result of a Work to the fetcher.
func (f *leaderFetcher) report(w *fetcher.Work, p *replica.Partition, err error) {
	at, following := p.Following()
	f.mu.Lock()
	err = f.core.Report(f.r.cfg.Now(), w, at, following, err)
	f.mu.Unlock()
	switch {
	case err == nil || errors.Is(err, replica.ErrShuttingDown):
	case errors.Is(err, replica.ErrResigning):
		f.r.cfg.Log.Info("waiting for the controller to remove this follower from the ISR and the ELR, because it may "+
			"have to remove committed records", "partition", p.Name().String(), "leader", f.leader)
	default:
		f.r.cfg.Log.Warn("follower cannot apply the leader's fetch response to its log",
			"partition", p.Name().String(), "leader", f.leader, "error", err)
	}
}

// send writes the fetcher's pending requests. If another goroutine is already running this method, that goroutine
// writes them.
func (f *leaderFetcher) send() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.sending {
		return
	}
	f.sending = true
	defer func() { f.sending = false }()

	for f.conn != nil {
		req, wakeAt := f.core.Next(f.r.cfg.Now())
		if req == nil {
			f.wakeAt(wakeAt)
			return
		}

		// The write may block, so mu is released. f.sending keeps others from calling Next, which would reuse req.
		c := f.conn
		f.mu.Unlock()
		c.Add(req)
		err := c.Flush(f.responseTimeout())
		if err != nil {
			c.Close() // the reader goroutine notices the closed connection and reconnects
		}
		f.mu.Lock()
		if err != nil && f.conn == c {
			return
		}
	}
}

// wakeAt schedules a call of the send method at a time in milliseconds. 0 means that no call is needed. f.mu is held.
func (f *leaderFetcher) wakeAt(at int64) {
	if at == 0 {
		return
	}
	wait := time.Duration(max(at-f.r.cfg.Now(), 0)) * time.Millisecond
	if f.timer == nil {
		f.timer = time.AfterFunc(wait, f.send)
		return
	}
	f.timer.Reset(wait)
}
