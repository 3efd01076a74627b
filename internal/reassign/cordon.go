package reassign

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/reassign/balance"
)

const (
	cordonKey = "cordoned.log.dirs"
	// rivalTimeout is how long a decommission waits for a simultaneous one to withdraw its cordons.
	rivalTimeout = 5 * time.Second
)

// cordoned returns the running brokers that are cordoned.
func (st *state) cordoned() (ids []int32) {
	for _, b := range st.brokers {
		if st.logs[b.ID].cordoned {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// whileCordoned cordons the leaving brokers, so that they get no new replicas, and calls do. A cordoned broker also
// doesn't register again after it has been unregistered. before is the state from which the decommission was planned.
//
// If the decommission fails for a reason that running it again wouldn't fix, the cordons that this run has set are
// removed, because they would keep new topics from using the brokers.
func (r *run) whileCordoned(ctx context.Context, before *state, leaving []int32, do func() error) error {
	own := slices.DeleteFunc(without(leaving, slices.Concat(before.fenced, before.cordoned())),
		func(id int32) bool { return !before.registered(id) })
	err := r.setCordons(ctx, own, "*")
	if err == nil {
		err = r.retryAfterRivals(ctx, leaving, do)
	}
	if err == nil || len(own) == 0 || ctx.Err() != nil || errors.Is(err, errRunAgain) {
		return err
	}
	if failed := r.setCordons(ctx, own, ""); failed != nil {
		return fmt.Errorf("%w. Brokers %v may still be cordoned: %w", err, own, failed)
	}
	r.printf("Uncordoned brokers %v.\n", own)
	return err
}

// setCordons sets the brokers' cordoned.log.dirs. The empty value removes it.
func (r *run) setCordons(ctx context.Context, brokers []int32, value string) error {
	for _, id := range brokers {
		cordon := change{resource: strconv.Itoa(int(id)), key: cordonKey, value: value}
		if err := r.alterConfigs(ctx, id, kmsg.ConfigResourceTypeBroker, cordon); err != nil {
			return err
		}
	}
	return nil
}

// rivalError is a planning error that may be due to the cordons of a simultaneous decommission.
type rivalError struct {
	rivals []int32
	cause  error
}

func (e *rivalError) Error() string {
	return fmt.Sprintf("another client is decommissioning brokers %v at the same time: %v", e.rivals, e.cause)
}

func (e *rivalError) Unwrap() error { return e.cause }

// namingRivals makes plan fail with a rivalError if brokers that aren't leaving have been cordoned since before.
func namingRivals(before *state, leaving []int32, plan planner) planner {
	return func(st *state) ([]balance.Move, error) {
		moves, err := plan(st)
		rivals := without(st.cordoned(), slices.Concat(before.cordoned(), leaving))
		if err != nil && len(rivals) > 0 {
			return nil, &rivalError{rivals: rivals, cause: err}
		}
		return moves, err
	}
}

// retryAfterRivals calls do. Two simultaneous decommissions may see each other's cordons at any of their steps. If only
// one can succeed, the one with the lowest broker ID waits for the other to withdraw, and calls do again.
func (r *run) retryAfterRivals(ctx context.Context, leaving []int32, do func() error) error {
	for waited := time.Duration(0); ; waited += pollInterval {
		err := do()
		conflict, ok := errors.AsType[*rivalError](err)
		if !ok || slices.Min(conflict.rivals) < slices.Min(leaving) || waited >= rivalTimeout {
			return err
		}
		if !r.sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
}
