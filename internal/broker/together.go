package broker

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/wire"
)

const (
	// answerTime bounds how long states that end may take to answer their requests. Then their connections are closed.
	answerTime = time.Second
	// beginTime bounds how long new states may take to begin.
	beginTime = 30 * time.Second
)

var (
	// errStopped says that the broker isn't ready yet, or stops.
	errStopped = error(&rest.Problem{Status: http.StatusServiceUnavailable,
		Text: "the broker isn't ready, or it stops"})
	// errSeveralProcesses says that other processes have a part of the state.
	errSeveralProcesses = error(&rest.Problem{Status: http.StatusConflict,
		Text: "a broker whose cluster runs in several processes can't be reset, and has no snapshots " +
			"(allowed: a broker alone, or a cluster in one process)"})
)

// Together are the brokers of a cluster in this process. It replaces what all of them hold at the same moment: resets,
// snapshots and restored snapshots do that. A broker alone is a cluster of one, and needs none of the functions.
//
// Clients stay connected. Parked requests end with errors that clients retry, and requests that arrive meanwhile are
// handled by the new states. Once a method has returned, no request of before is acknowledged any more.
type Together struct {
	// Running are the brokers that run, by their ids. There is at least one.
	Running []*Broker
	// Hurry says that some brokers couldn't be reached, so that it may take long until records are committed. Then
	// producers that wait for that are told to try again.
	Hurry bool
	// Part ends the connections between the brokers, so that none takes over from another that ends a moment earlier.
	// Join lets them connect again, and gives each that begins anew its Cluster.Listener.
	Part func()
	Join func() error
	// StartOthers starts the brokers that don't run, without data, while those that run begin anew. If any can't start, it
	// ends them again. StopOthers ends them because others can't start.
	StartOthers func(context.Context) error
	StopOthers  func() error
	// Fill makes what there was at the start besides --topic and --restore. It is called at the end of a Reset, before
	// clients are served.
	Fill func(context.Context) error
	// crash says that the data are left as a killed process leaves them.
	crash bool
}

// Reset brings the brokers back to how they started. Records, topics, groups, transactions, users, rights, quotas and
// settings are gone, and the topics of --topic and what --restore names are there again. The clock shows the machine's
// time again, unless keepClock is set.
func (t *Together) Reset(ctx context.Context, keepClock bool) error {
	return t.replace(ctx, inEmptyPlace, func(old []*state, next *past) (err error) {
		if next.contents, err = restored(t.Running[0].cfg, t.brokers(old), next); err != nil {
			return err
		}
		if !keepClock {
			t.Running[0].options.Clock.Reset()
		}
		for _, b := range t.Running {
			b.resetLoggers()
		}
		return nil
	}, func(ctx context.Context) error {
		if t.Running[0].cfg.Restore() != "" {
			if err := t.vacate(ctx); err != nil {
				return err
			}
		}
		if t.Fill == nil {
			return nil
		}
		return t.Fill(ctx)
	})
}

// place is where states begin.
type place int8

const (
	// inSamePlace is where the former state has left its data.
	inSamePlace place = iota
	// inEmptyPlace has no data.
	inEmptyPlace
)

// replacement is the part of one broker.
type replacement struct {
	*Broker
	pause     *wire.Pause
	old, next *state
	undo      stash
}

// replace ends the current states and starts others. prepare is called between the two. It gets the states that have
// ended, and what the next ones remember, if they begin in an empty place. If the next states can't start, the old ones
// go on with their data. finish is called before clients are served; nil: nothing is left to do.
func (t *Together) replace(ctx context.Context, where place, prepare func(old []*state, next *past) error,
	finish func(context.Context) error) error {
	for _, b := range t.Running {
		if err := b.takeTurn(ctx); err != nil {
			return err
		}
		defer func() { <-b.turn }()
		if err := b.current.Load().checkRoom(); err != nil {
			return err
		}
	}
	ctx = context.WithoutCancel(ctx) // what has begun has to end
	all := make(replacements, 0, len(t.Running))
	for _, b := range t.Running {
		r := &replacement{Broker: b, pause: b.server.Pause(), old: b.current.Load()}
		defer r.pause.End()
		hold := func(request *wire.Request) {
			if r.pause.Hold(request) {
				b.handle(request)
			}
		}
		b.answer.Store(&hold)
		all = append(all, r)
	}
	left, before := t.retire(all), t.Running[0].remembered()
	_ = all.each(func(r *replacement) error { r.close(where, t.crash); return nil })
	if where == inSamePlace {
		left = before
	}
	err := prepare(all.old(), left)
	if err == nil {
		t.Running[0].options.Past.newest.Store(left)
		if err = t.begin(ctx, all, func(r *replacement) error { return r.settle(where) }); err == nil {
			err = all.each(func(r *replacement) error { return r.undo.commit() })
		}
		if err == nil {
			if where == inEmptyPlace {
				t.Running[0].options.Past.members.clear()
				t.Running[0].options.Past.producers.clear()
			}
			all.adapt()
			defer all.serve()
			if finish != nil {
				return finish(ctx)
			}
			return nil
		}
		if t.StopOthers != nil {
			err = errors.Join(err, t.StopOthers())
		}
		t.discard(all)
	}
	t.Running[0].options.Past.newest.Store(before)
	back := Together{Join: t.Join}
	if e := back.begin(ctx, all, (*replacement).goBack); e != nil {
		t.discard(all)
		return all.fail(errors.Join(err, e))
	}
	all.adapt()
	all.serve()
	return err
}

// takeTurn waits until nobody else replaces the broker's state.
func (b *Broker) takeTurn(ctx context.Context) error {
	select {
	case b.turn <- struct{}{}:
	case <-b.failed.Done():
		return errStopped
	case <-ctx.Done():
		return ctx.Err()
	}
	if !b.ready.Load() {
		<-b.turn
		return errStopped
	}
	return nil
}

// retire ends the states while the brokers go on. Their data stay open. It returns what the next states have to know.
func (t *Together) retire(all replacements) *past {
	ctx, cancel := context.WithTimeout(context.Background(), answerTime)
	defer cancel()
	_ = all.each(func(r *replacement) error { r.pause.AwaitHandlers(ctx); return nil })
	if !t.Hurry {
		_ = all.each(func(r *replacement) error { r.old.awaitCommits(ctx); return nil })
	}
	_ = all.each(func(r *replacement) error {
		r.old.noteUnloads()
		r.old.answerParked()
		r.server.LetGo()
		r.pause.AwaitAnswers(ctx)
		return nil
	})
	t.part()
	_ = all.each(func(r *replacement) error {
		r.old.retired.Store(true)
		r.old.stopBrokers()
		r.old.membership.cut()
		r.old.end()
		return nil
	})
	return newPast(all.old())
}

// discard ends the next states, which nobody has used.
func (t *Together) discard(all replacements) {
	t.part()
	_ = all.each(func(r *replacement) error { r.next.discard(); return nil })
}

func (t *Together) part() {
	if t.Part != nil {
		t.Part()
	}
}

// begin starts the next states, each in the place that settle gives it.
func (t *Together) begin(ctx context.Context, all replacements, settle func(*replacement) error) error {
	for _, r := range all {
		r.next = newState(r.Broker)
		r.next.replaces = true
	}
	if t.Join != nil {
		if err := t.Join(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, beginTime)
	defer cancel()
	begun, ctx := errgroup.WithContext(ctx) // if one can't begin, the others needn't wait for it
	for _, r := range all {
		begun.Go(func() error {
			err := settle(r)
			if err == nil {
				err = r.next.begin(ctx)
			}
			if err != nil && len(all) > 1 {
				return fmt.Errorf("broker %d: %w", r.cfg.NodeID, err)
			}
			return err
		})
	}
	if t.StartOthers != nil {
		begun.Go(func() error { return t.StartOthers(ctx) })
	}
	return begun.Wait()
}

// replacements are the parts of all brokers.
type replacements []*replacement

// each calls do for all of them at the same time.
func (all replacements) each(do func(*replacement) error) error {
	errs := make([]error, len(all))
	var done sync.WaitGroup
	for i, r := range all[1:] {
		done.Go(func() { errs[i+1] = do(r) })
	}
	errs[0] = do(all[0])
	done.Wait()
	return errors.Join(errs...)
}

func (all replacements) old() (states []*state) {
	for _, r := range all {
		states = append(states, r.old)
	}
	return states
}

// serve lets the next states answer clients.
func (all replacements) serve() {
	for _, r := range all {
		r.use(r.next)
	}
}

// adapt makes the next states the current ones. Clients are still kept back.
func (all replacements) adapt() {
	for _, r := range all {
		r.Broker.adapt(r.next)
		if r.undo.dirs != nil {
			r.parts.Go(func() error { return r.cleanUp(r.undo) })
		}
	}
}

// fail ends the brokers, since they have no state any more.
func (all replacements) fail(err error) error {
	for _, r := range all {
		_ = r.Broker.fail(err)
	}
	return err
}
