package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// settlingTime is the pause between two looks at the transactions' logs, while what has begun is completed.
const settlingTime = time.Millisecond

var (
	errDeciding = errors.New("transactions were decided during each attempt to find a consistent moment")
	errTopics   = errors.New("topics were created or deleted during the attempt to find a consistent moment")
)

// byLeader lists partitions by the broker that leads them.
type byLeader map[int32][]place

// rounds are a cluster's partitions, in the order in which their ends are read. The package's comment says why.
type rounds struct{ transactions, groups, others byLeader }

func roundsOf(img *metadata.Image) (rounds, error) {
	r := rounds{byLeader{}, byLeader{}, byLeader{}}
	for t := range img.Topics() {
		round := r.others
		switch t.Name {
		case metadata.TransactionStateTopic:
			round = r.transactions
		case metadata.ConsumerOffsetsTopic, metadata.ShareGroupStateTopic:
			round = r.groups
		}
		for n, p := range t.Partitions {
			if p.Leader < 0 {
				return r, fmt.Errorf("%v has no leader", placeOf(t, n))
			}
			round[p.Leader] = append(round[p.Leader], placeOf(t, n))
		}
	}
	return r, nil
}

// cut returns the metadata and the ends of all partitions, as of one consistent moment.
func (s *Service) cut(ctx context.Context) (a answer, err error) {
	if err := s.Node.CatchUp(ctx); err != nil {
		return a, err
	}
	before := s.Node.Image()
	r, err := roundsOf(before)
	if err != nil {
		return a, err
	}
	// The first attempt delays nobody, and opens the logs.
	if a, err = s.attempt(ctx, r); errors.Is(err, errDeciding) {
		a, err = s.attemptHolding(ctx, r)
	}
	if err == nil {
		err = s.Node.CatchUp(ctx)
	}
	if err != nil {
		return a, err
	}
	img := s.Node.Image()
	if img.TopicsIndex != before.TopicsIndex {
		return a, errTopics
	}
	a.Metadata = img.EncodeSnapshot()
	return a, nil
}

func (s *Service) attemptHolding(ctx context.Context, r rounds) (a answer, err error) {
	tell := func(ctx context.Context, c call) error {
		_, err := s.askAll(ctx, r.transactions, func([]place) call { return c })
		return err
	}
	defer func() { _ = tell(context.WithoutCancel(ctx), call{Release: true}) }() // a hold also ends by itself
	if err := tell(ctx, call{Hold: true}); err != nil {
		return a, err
	}
	for began := time.Now(); ; time.Sleep(settlingTime) {
		if a, err = s.attempt(ctx, r); !errors.Is(err, errDeciding) || time.Since(began) > holdTime {
			return a, err
		}
	}
}

func (s *Service) attempt(ctx context.Context, r rounds) (a answer, err error) {
	a.Millis = s.Node.WallMillis()
	var found [4][]extent
	for i, round := range []byLeader{r.transactions, r.groups, r.others, r.transactions} {
		if found[i], err = s.askAll(ctx, round, func(p []place) call { return call{Extents: p} }); err != nil {
			return a, err
		}
	}
	ends := map[place]int64{}
	for _, e := range found[0] {
		ends[e.place] = e.End
	}
	if slices.ContainsFunc(found[3], func(e extent) bool { return e.End != ends[e.place] }) {
		return a, errDeciding
	}
	a.Extents = slices.Concat(found[:3]...)
	return a, nil
}

// askAll asks the leaders at the same time, and joins the extents of their answers.
func (s *Service) askAll(ctx context.Context, leaders byLeader, c func([]place) call) (all []extent, err error) {
	var mu sync.Mutex
	var g errgroup.Group
	for node, places := range leaders {
		g.Go(func() error {
			a, err := s.ask(ctx, node, c(places))
			mu.Lock()
			defer mu.Unlock()
			all = append(all, a.Extents...)
			return err
		})
	}
	err = g.Wait()
	return all, err
}
