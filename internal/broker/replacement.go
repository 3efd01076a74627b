package broker

import (
	"context"
	"fmt"

	"github.com/kbroker/kbroker/internal/base/logger"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/kbroker/kbroker/wire"
)

// close closes the data of the state that has ended.
func (r *replacement) close(where place, crash bool) {
	if crash || where == inEmptyPlace && !r.cfg.InMemory() { // then they are of use only if the next state can't start
		r.old.abandon()
		return
	}
	if err := r.old.close(); err != nil { // a full disk, for example
		r.log.Warn("the data can't be closed cleanly, so the logs are recovered", "error", err)
	}
}

// settle gives the next state its place. On disk, the former state's data are moved away: the stash has them.
func (r *replacement) settle(where place) error {
	switch {
	case where == inSamePlace:
		r.next.goOn(r.old)
	case r.cfg.InMemory():
		r.next.memory, r.next.metadataFS = newMemoryKeeper(memoryBudget(r.cfg), r.log), vfs.NewMem(vfs.MemOptions{})
	default:
		r.undo = r.old.newStash(r.cfg.Durability == config.DurabilityFsync)
		return r.undo.put()
	}
	return nil
}

// goBack makes the next state one that goes on with the data of the old one.
func (r *replacement) goBack() error {
	undo := r.undo
	r.undo = stash{}
	r.next.goOn(r.old)
	return undo.recover()
}

// cleanUp removes the data of a former state.
func (b *Broker) cleanUp(s stash) error {
	if err := s.clean(); err != nil {
		b.log.Warn("data of before a reset can't be removed; the next start tries again", "error", err)
	}
	return nil
}

// fail ends the broker, since it has no state any more.
func (b *Broker) fail(err error) error {
	err = fmt.Errorf("the broker's state can't be replaced: %w", err)
	refuse := func(r *wire.Request) { r.Close(err) }
	b.answer.Store(&refuse)
	b.parts.Go(func() error { return err })
	return err
}

// discard ends a state that nobody has used.
func (b *state) discard() {
	b.answerParked()
	b.end()
	b.abandon()
}

// begin starts a state for a broker that runs already.
func (b *state) begin(ctx context.Context) error {
	if err := b.bindMembership(ctx); err != nil {
		return err
	}
	if err := b.open(ctx); err != nil {
		return err
	}
	b.newHandlers()
	return b.serve(ctx)
}

// adapt makes s the current state, and applies its settings to what outlives states.
func (b *Broker) adapt(s *state) {
	b.applySettings(s.node.Image().Layers(b.cfg.Static, b.cfg.NodeID, ""))
	b.follow(s.node)
	if metadata, ok := s.metadataFS.(*vfs.Mem); ok {
		b.options.Memory.replace(s.memory, metadata)
	}
	s.rely()
	b.current.Store(s)
}

// resetLoggers undoes changes of levels. They aren't in the state, as they concern one process.
func (b *Broker) resetLoggers() {
	for _, name := range b.loggers.Names() {
		b.loggers.Unset(name)
	}
	b.loggers.SetLevel(logger.Root, b.cfg.LogLevel)
}
