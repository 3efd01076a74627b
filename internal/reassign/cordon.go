package reassign

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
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
// doesn't register again after it has been unregistered. before is the state for which validate has succeeded.
//
// If the decommission fails for a reason that running it again wouldn't fix, the cordons that this run has set are
// removed, because they would keep new topics from using the brokers.
func (r *run) whileCordoned(ctx context.Context, before *state, leaving []int32, validate planner,
	do func() error) error {
	own := slices.DeleteFunc(without(leaving, slices.Concat(before.fenced, before.cordoned())),
		func(id int32) bool { return !before.registered(id) })
	err := r.setCordons(ctx, own, "*")
	if err == nil {
		err = r.checkRivals(ctx, before, leaving, validate)
	}
	if err == nil {
		err = do()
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

// checkRivals validates the decommission again, now that its cordons are set. Of two simultaneous decommissions, at
// least one sees the other's cordons at this point. If both do and only one can succeed, the one with the lowest broker
// ID waits for the other to withdraw.
func (r *run) checkRivals(ctx context.Context, before *state, leaving []int32, validate planner) error {
	for waited := time.Duration(0); ; waited += pollInterval {
		st, err := r.snapshot(ctx)
		if err != nil {
			return err
		}
		_, err = validate(st)
		rivals := without(st.cordoned(), slices.Concat(before.cordoned(), leaving))
		if err == nil || len(rivals) == 0 {
			return err
		}
		if slices.Min(rivals) < slices.Min(leaving) || waited >= rivalTimeout {
			return fmt.Errorf("another client is decommissioning brokers %v at the same time: %w", rivals, err)
		}
		if !r.sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
}
