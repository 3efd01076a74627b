package txncoord

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/coord/coordtest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

const stuckWarning = "a transaction marker cannot be written, which blocks read_committed consumers; still retrying"

// fakeEpochs is a partition that remembers an epoch, and a controller that responds when the test lets it.
type fakeEpochs struct {
	remembered int32
	asked      chan metadata.RaiseCoordinatorEpoch
	responses  chan error
}

func (e *fakeEpochs) InPartition(context.Context, TopicPartition, int64) (int32, error) {
	return e.remembered, nil
}

func (e *fakeEpochs) Raise(ctx context.Context, op metadata.RaiseCoordinatorEpoch) error {
	e.asked <- op
	select {
	case err := <-e.responses:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// stuckCommit is a coordinator in epoch 9 with a commit whose marker for t1 fails.
type stuckCommit struct {
	*Service
	markers *fakeDeps
	epochs  *fakeEpochs
	log     *coordtest.Log
	lines   testkit.Lines
}

func withStuckCommit(t *testing.T, markerErr error, remembered int32, test func(*testing.T, *stuckCommit)) {
	synctest.Test(t, func(t *testing.T) {
		c := &stuckCommit{markers: &fakeDeps{}, log: &coordtest.Log{},
			epochs: &fakeEpochs{remembered, make(chan metadata.RaiseCoordinatorEpoch, 1000), make(chan error)}}
		c.Service = New(DefaultConfig(), c.lines.Logger(), Deps{Partitions: func() int32 { return 1 },
			ProducerIDs: c.markers, Markers: c.markers, Epochs: c.epochs})
		defer c.Close()
		c.Runtime().LoadEmpty(0, 9, c.log)
		p := begin(t, c.Service, t0, t1)
		c.markers.set(t1, markerErr)
		c.EndTxn(EndTxn{ID: "x", Producer: p, Commit: true, V2: true, Reply: func(Producer, int16) {}})
		synctest.Wait()
		test(t, c)
	})
}

// warningsAfter returns the attributes of the warnings about stuck markers that are logged within d.
func (c *stuckCommit) warningsAfter(d time.Duration) []string {
	time.Sleep(d)
	synctest.Wait()
	return c.lines.Take(stuckWarning)
}

func TestService_raises_its_epoch_to_that_of_a_partition_that_fences_it(t *testing.T) {
	withStuckCommit(t, storage.ErrCoordinatorFenced, 40, func(t *testing.T, c *stuckCommit) {
		time.Sleep(raiseEpochTimeout / 2)
		expect.Equal(t, "requests while the controller hasn't responded", len(c.epochs.asked), 1)
		expect.Equal(t, "the request", <-c.epochs.asked, metadata.RaiseCoordinatorEpoch{From: 9, To: 40})

		c.epochs.responses <- errors.New("the controller is unavailable")
		expect.Equal(t, "the request after a failure", <-c.epochs.asked, metadata.RaiseCoordinatorEpoch{From: 9, To: 40})

		c.markers.set(t1, nil)
		c.Runtime().Load(0, 40, c.log)
		c.epochs.responses <- nil
		expect.Equal(t, "warnings", len(c.warningsAfter(time.Minute)), 0)
		expect.Equal(t, "the state", state(t, c.Service), CompleteCommit)
		expect.Equal(t, "the last marker", c.markers.writes[len(c.markers.writes)-1],
			"t-1 1/1 commit=true raised=true from 40: <nil>")
	})
}

func TestService_keeps_its_epoch_unless_a_partition_has_a_higher_one(t *testing.T) {
	for markerErr, remembered := range map[error]int32{replica.ErrNotLeader: 40, storage.ErrCoordinatorFenced: 9} {
		withStuckCommit(t, markerErr, remembered, func(t *testing.T, c *stuckCommit) {
			time.Sleep(time.Minute)
			expect.Equal(t, "requests after "+markerErr.Error(), len(c.epochs.asked), 0)
		})
	}
}

func TestService_warns_once_about_a_marker_that_keeps_failing(t *testing.T) {
	for markerErr, want := range map[error]string{
		replica.ErrNotLeader:         replica.ErrNotLeader.Error(),
		storage.ErrCoordinatorFenced: "fenced; raising the coordinator epoch to 40: context deadline exceeded",
	} {
		withStuckCommit(t, markerErr, 40, func(t *testing.T, c *stuckCommit) {
			expect.Equal(t, "early warnings", len(c.warningsAfter(markerWarningDelay-time.Millisecond)), 0)
			warnings := c.warningsAfter(time.Second)
			if len(warnings) != 1 || !strings.Contains(warnings[0], "transactional_id=x partition=t-1") ||
				!strings.Contains(warnings[0], want) {
				t.Errorf("got the warnings %q, want one with the ID, the partition and %q", warnings, want)
			}
			expect.Equal(t, "later warnings", len(c.warningsAfter(2*time.Minute)), 0)
		})
	}
}
