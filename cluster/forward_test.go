package cluster

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// holdBack gives a node a subscriber that blocks, so that later changes are committed but not applied until release is
// called.
func (n *testNode) holdBack(controller *testNode) (release func()) {
	n.t.Helper()
	blocked, released := make(chan struct{}), make(chan struct{})
	resource := metadata.ConfigResource{Type: metadata.ResourceBroker, Name: "99"}
	block := sync.OnceFunc(func() {
		close(blocked)
		<-released
	})
	n.Subscribe(func(_ metadata.Delta, img *metadata.Image) {
		if len(img.Configs(resource)) > 0 {
			block()
		}
	})

	go func() {
		_, err := controller.Do(context.Background(),
			metadatatest.Records(metadata.ConfigRecord{Resource: resource, Key: "log.retention.ms", Value: new("1")}))
		expect.ErrorIs(n.t, "the change that blocks the subscriber", err, nil)
	}()
	select {
	case <-blocked:
	case <-time.After(time.Minute):
		n.t.Fatal("the node hasn't applied the change that blocks the subscriber")
	}
	return func() { close(released) }
}

func TestDo_a_no_op_returns_after_the_metadata_it_relied_on_is_applied(t *testing.T) {
	nothing := metadata.CreateTopics{}
	change := func(c *testNode, done chan<- error) {
		value := "100000"
		_, err := c.Do(context.Background(),
			metadatatest.Records(metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceBroker},
				Key: "log.retention.ms", Value: &value}))
		done <- err
	}
	changed := func(img *metadata.Image) bool {
		return len(img.Configs(metadata.ConfigResource{Type: metadata.ResourceBroker})) > 0
	}
	check := func(t *testing.T, controller, requested *testNode) {
		t.Helper()
		synctest.Wait() // earlier changes are applied, and all parts have subscribed
		release := requested.holdBack(controller)
		before := requested.Image().Index

		first, second := make(chan error, 1), make(chan error, 1)
		go change(controller, first)
		synctest.Wait()
		go func() {
			_, err := requested.Do(context.Background(), nothing)
			if err == nil && !changed(requested.Image()) {
				err = errors.New("it returned before this node had applied the earlier change")
			}
			second <- err
		}()

		time.Sleep(time.Second) // on synctest's clock
		expect.RequireEqual(t, "metadata index while changes are held back", requested.Image().Index, before)
		select {
		case err := <-second:
			t.Errorf("the no-op returned (%v) while changes are held back, want it to wait", err)
			second <- nil
		default:
		}

		release()
		expect.ErrorIs(t, "config change", <-first, nil)
		expect.ErrorIs(t, "no-op", <-second, nil)
	}
	t.Run("a node alone", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := runNode(t, newMem())
			defer n.stop()
			check(t, n, n)
		})
	})
	for what, requested := range map[string]int32{"at the controller": 0, "at another node": 1} {
		t.Run(what, func(t *testing.T) {
			withNet(t, func(t *testing.T, net *testNet) {
				three(t, net)
				c := net.controller(t)
				check(t, c, net.nodes[(c.NodeID()-1+requested)%3+1])
			})
		})
	}
}

func TestDo_a_node_that_cannot_respond_yet_is_retried(t *testing.T) {
	for what, response := range map[string]func() ([]byte, error){
		"its process is up and nothing else": func() ([]byte, error) { return nil, nil },
		"it can't be reached":                func() ([]byte, error) { return nil, notSent{errors.New("nobody is there")} },
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				net, _, requested := threeAndController(t)
				var tries, early atomic.Int32
				early.Store(3)
				net.mu.Lock()
				net.answers = func(_ int32, request []byte) ([]byte, error, bool) {
					if request[0] != callJoin || tries.Add(1) > early.Load() {
						return nil, nil, false
					}
					a, err := response()
					return a, err, true
				}
				net.mu.Unlock()

				a, err := requested.Join(context.Background(),
					JoinRequest{NodeID: -1, Directory: metadata.DirectoryID{15: 9}, Internal: "127.0.0.1:1"})
				expect.ErrorIs(t, "join whose first three attempts fail", err, nil)
				expect.Equal(t, "assigned node ID", a.NodeID, 4)
				expect.Equal(t, "attempts", tries.Load(), 4)

				early.Store(1 << 30)
				ctx, cancel := context.WithTimeout(context.Background(), time.Second)
				defer cancel()
				_, err = requested.Join(ctx, JoinRequest{NodeID: -1, Directory: metadata.DirectoryID{15: 8}})
				expect.ErrorIs(t, "join whose attempts all fail", err, quorum.ErrNoController)
			})
		})
	}
}
