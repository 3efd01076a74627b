package reassign

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/reassign/balance"
)

const (
	// voterTimeout is how long to wait for an unregistered broker to leave the metadata quorum. It allows for a controller
	// failover, after which the new controller waits two minutes before it removes a voter.
	voterTimeout = 3 * time.Minute
	// replacementTimeout is how long to wait for another node to take the place of a removed voter.
	replacementTimeout = 30 * time.Second
	// minNodes is the smallest cluster that survives the failure of any one node.
	minNodes = 3
)

// Decommission moves all replicas off the given brokers and unregisters the brokers. It also works for brokers that are
// down. It returns once the brokers are no longer voters in the metadata quorum and can be stopped safely.
func Decommission(ctx context.Context, o Options, brokers []int32) error {
	return explainInterrupt(ctx, newRun(o).decommission(ctx, brokers))
}

func (r *run) decommission(ctx context.Context, leaving []int32) error {
	plan := func(st *state) ([]balance.Move, error) {
		if err := st.checkHealthy(leaving); err != nil {
			return nil, err
		}
		moves, err := balance.Evacuate(st.brokers, st.partitions, leaving)
		if _, full := errors.AsType[*balance.NoCapacityError](err); full {
			err = noCapacity(err)
		}
		return moves, err
	}
	st, err := r.completeSnapshot(ctx, r.selected)
	if err != nil {
		return err
	}
	voters, observers, err := r.describeQuorum(ctx)
	if err != nil {
		return err
	}
	validate := func(st *state) ([]balance.Move, error) {
		if err := st.checkMembers(voters, observers, leaving); err != nil {
			return nil, err
		}
		return plan(st)
	}
	moves, err := validate(st)
	if err != nil {
		return err
	}
	if err := r.printPlan(st, moves); err != nil || r.DryRun {
		return err
	}
	remove := func() error {
		// Now that the cordons are set, at least one of two simultaneous decommissions sees those of the other.
		cordoned, err := r.snapshot(ctx)
		if err != nil {
			return err
		}
		if _, err := namingRivals(st, leaving, validate)(cordoned); err != nil {
			return err
		}
		return r.remove(ctx, leaving, namingRivals(st, leaving, plan))
	}
	if err := r.whileCordoned(ctx, st, leaving, remove); err != nil {
		return err
	}
	// A broker that is down can't be cordoned, so it may have been given new replicas just before it was unregistered.
	if err := r.evacuate(ctx, plan); err != nil {
		return err
	}
	if err := r.awaitVoterRemoval(ctx, leaving); err != nil {
		return err
	}
	if len(voters) >= minNodes {
		if err := r.awaitEnoughVoters(ctx); err != nil {
			return err
		}
	}
	for _, id := range leaving {
		r.printf("Broker %d is decommissioned. %s\n", id, st.cleanUpAdvice(id, leaving))
	}
	return nil
}

// cleanUpAdvice says what to do with the machine of a decommissioned broker. st is from before it was unregistered.
func (st *state) cleanUpAdvice(id int32, leaving []int32) string {
	address, isKnown := st.addresses[id]
	if !isKnown { // an earlier run has unregistered it
		return "If it still runs, stop it. Leave its machine alone if another broker runs there."
	}
	for _, b := range st.brokers {
		stays := !slices.Contains(leaving, b.ID)
		if stays && st.addresses[b.ID] == address {
			return fmt.Sprintf("Broker %d has its address %s, so leave that machine and its data as they are.", b.ID, address)
		}
	}
	return "Stop its service and delete its data."
}

// remove evacuates the brokers and unregisters them.
func (r *run) remove(ctx context.Context, leaving []int32, plan planner) (err error) {
	for range maxPlans {
		if err := r.evacuate(ctx, plan); err != nil {
			return err
		}
		// A topic that the user can't see may have been created during the evacuation.
		if _, err := r.completeSnapshot(ctx, r.selected); err != nil {
			return err
		}
		// The controller rejects the request if a manual assignment has just given the broker another replica.
		if err = r.unregister(ctx, leaving); !errors.Is(err, kerr.PolicyViolation) {
			return err
		}
	}
	return err
}

// evacuate executes plans until there is nothing left to move.
func (r *run) evacuate(ctx context.Context, plan planner) error {
	for range maxPlans {
		st, err := r.snapshot(ctx)
		if err != nil {
			return err
		}
		moves, err := plan(st)
		if err != nil {
			return err
		}
		if err := r.redirect(ctx, st, moves); err != nil {
			return err
		}
		if len(st.moving) > 0 {
			moves = nil // wait for the ongoing reassignments, then plan again
		}
		if _, err := r.execute(ctx, st, moves, plan); err != nil {
			return err
		}
		if len(moves)+len(st.moving) == 0 {
			return r.electPreferred(ctx, st.notLedByPreferred()) // an earlier run may have stopped before electing
		}
	}
	return fmt.Errorf("gave up after several plans because another client keeps reassigning partitions. When it has "+
		"finished, %w", errRunAgain)
}

// redirect replaces ongoing reassignments with the planned moves for the same partitions, and updates st. The plan
// moves such a partition only if the target replicas of its reassignment include a leaving broker. If that broker is
// down, the reassignment would never complete.
func (r *run) redirect(ctx context.Context, st *state, moves []balance.Move) error {
	var redirected []balance.Move
	for _, m := range moves {
		if current, moving := st.moving[idOf(m.Partition)]; moving {
			current.To = m.To
			st.moving[idOf(m.Partition)] = current
			redirected = append(redirected, current)
		}
	}
	if len(redirected) == 0 {
		return nil
	}
	if err := r.throttle(ctx, redirected); err != nil {
		return err
	}
	rejected, err := r.reassign(ctx, redirected)
	for id, err := range rejected {
		return fmt.Errorf("cannot reassign %s: %w", id, err)
	}
	return err
}

// checkMembers returns an error if a leaving broker is unknown, or if the metadata quorum would become too small
// without the leaving brokers.
func (st *state) checkMembers(voters, observers, leaving []int32) error {
	members, loads := slices.Concat(voters, observers), balance.Loads(st.partitions, nil)
	for _, id := range leaving {
		if !st.registered(id) && loads[id].Replicas == 0 && !slices.Contains(members, id) {
			return fmt.Errorf("there is no broker %d, or it is already decommissioned. Run kbroker cluster status to "+
				"list the brokers", id)
		}
	}
	remaining := len(without(members, leaving))
	cordoned := without(st.cordoned(), leaving)
	switch {
	case !slices.ContainsFunc(st.brokers, func(b balance.Broker) bool { return !slices.Contains(leaving, b.ID) }):
		return errors.New("cannot decommission all brokers: at least one must remain")
	case len(members) >= minNodes && remaining < minNodes:
		return fmt.Errorf("only %d nodes would remain, too few for the metadata quorum to tolerate a node failure. "+
			"Add a broker first", remaining)
	case len(members) >= minNodes && remaining-len(cordoned) < minNodes:
		return fmt.Errorf("brokers %v are cordoned, so they may be leaving too, and fewer than %d nodes would remain. Add a "+
			"broker, or uncordon them", cordoned, minNodes)
	case len(without(voters, leaving)) == 0:
		return errors.New("the metadata quorum would have no voters left. First add another voter with " +
			"kafka-metadata-quorum add-controller")
	}
	return nil
}

func (r *run) describeQuorum(ctx context.Context) (voters, observers []int32, err error) {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Version = 2
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata",
		Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
	resp, err := send[*kmsg.DescribeQuorumResponse](ctx, r, AnyBroker, req)
	if err == nil {
		err = kafkaError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("cannot describe the metadata quorum: %w", err)
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			for _, v := range p.CurrentVoters {
				voters = append(voters, v.ReplicaID)
			}
			for _, o := range p.Observers {
				observers = append(observers, o.ReplicaID)
			}
		}
	}
	if len(voters) == 0 {
		return nil, nil, errors.New("cannot describe the metadata quorum: the response lists no voters")
	}
	return voters, observers, nil
}

// unregister removes the brokers' registrations. It skips IDs that aren't registered brokers, because UnregisterBroker
// would also remove a dedicated controller.
func (r *run) unregister(ctx context.Context, brokers []int32) error {
	st := &state{}
	if err := r.describeBrokers(ctx, st); err != nil {
		return err
	}
	for _, id := range brokers {
		if !st.registered(id) {
			continue
		}
		req := kmsg.NewPtrUnregisterBrokerRequest()
		req.BrokerID = id
		resp, err := send[*kmsg.UnregisterBrokerResponse](ctx, r, AnyBroker, req)
		if err == nil {
			err = kafkaError(resp.ErrorCode, resp.ErrorMessage)
		}
		// BROKER_ID_NOT_REGISTERED is expected if the request was retried after it had succeeded.
		if err != nil && !errors.Is(err, kerr.BrokerIDNotRegistered) {
			return fmt.Errorf("cannot unregister broker %d: %w", id, err)
		}
		r.printf("Unregistered broker %d. Waiting for it to leave the metadata quorum.\n", id)
	}
	return nil
}

// awaitVoterRemoval waits until the brokers are no longer voters. Stopping a broker while it is still a voter would
// reduce the fault tolerance of the quorum.
func (r *run) awaitVoterRemoval(ctx context.Context, brokers []int32) error {
	for waited := time.Duration(0); waited < voterTimeout; waited += pollInterval {
		if !r.sleep(ctx, pollInterval) {
			return ctx.Err()
		}
		if err := r.checkUnregistered(ctx, brokers); err != nil {
			return err
		}
		// This request fails during a controller failover, so an error doesn't end the wait.
		voters, _, err := r.describeQuorum(ctx)
		if err == nil && len(without(voters, brokers)) == len(voters) {
			return nil
		}
	}
	return fmt.Errorf("timed out: the unregistered broker is still a voter in the metadata quorum. Check the quorum "+
		"with 'kbroker cluster status', then %w", errRunAgain)
}

// awaitEnoughVoters waits until the quorum has at least minNodes voters, and prints a warning if that doesn't happen.
// The controller can't replace a voter if the remaining observers may not vote, for example after remove-controller.
func (r *run) awaitEnoughVoters(ctx context.Context) error {
	for waited := time.Duration(0); ; waited += pollInterval {
		voters, _, err := r.describeQuorum(ctx)
		switch {
		case err == nil && len(voters) >= minNodes:
			return nil
		case waited >= replacementTimeout && err != nil:
			return err
		case waited >= replacementTimeout:
			r.printf("Warning: the metadata quorum has fewer than %d voters, so it cannot tolerate a node failure. Add a "+
				"voter with kafka-metadata-quorum add-controller.\n", minNodes)
			return nil
		case !r.sleep(ctx, pollInterval):
			return ctx.Err()
		}
	}
}

func (r *run) checkUnregistered(ctx context.Context, brokers []int32) error {
	st := &state{}
	if err := r.describeBrokers(ctx, st); err != nil {
		return err
	}
	if i := slices.IndexFunc(brokers, st.registered); i >= 0 {
		return fmt.Errorf("broker %d has registered again during decommissioning. Stop that broker, then %w",
			brokers[i], errRunAgain)
	}
	return nil
}
