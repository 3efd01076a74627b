package kbrokertest

import (
	"sync"
	"sync/atomic"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/localcluster"
)

// When Go compiles a user's test, it also compiles the methods of each generic type that the test can reach: through
// fields, through the signatures of methods, and through inlined functions, whether or not those are exported. The
// broker's types reach hundreds of such methods, which would be compiled again after each edit.
//
// So this package's types hold their state as any, and the accessors below are neither methods nor inlined.
// TestImport_compiles_no_generic_function_of_ours_into_a_users_test checks the result.

// controlState is what a Control holds.
type controlState struct {
	cluster *localcluster.Cluster
	// reporting holds the names of the tests that get a report if they fail.
	reporting sync.Map
	// baseline is the snapshot that resets return to, or nil.
	baseline atomic.Pointer[[]byte]
	runs     testRuns
	holders  holders
}

func newControl(c *localcluster.Cluster) *Control { return &Control{&controlState{cluster: c}} }

//go:noinline
func stateOf(c *Control) *controlState { return c.state.(*controlState) }

//go:noinline
func clusterOf(c *Control) *localcluster.Cluster { return stateOf(c).cluster }

//go:noinline
func controlOf(c *Control) *control.Control { return clusterOf(c).Control() }
