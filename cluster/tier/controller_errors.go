package tier

import (
	"cmp"
	"context"
	"errors"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// Most tasks need both the store and the controller. The status tells their failures apart, so that a lost quorum
// doesn't send the operator to an intact store.

// controllerError means that the controller didn't respond.
type controllerError struct{ error }

func (e controllerError) Unwrap() error { return e.error }

func isControllerError(err error) bool {
	_, is := errors.AsType[controllerError](err)
	return is
}

// errorMarkingNode is a Node that returns a controllerError if it gets no response from the controller.
type errorMarkingNode struct{ Node }

func (n errorMarkingNode) Do(ctx context.Context, op metadata.Operation) (any, error) {
	result, err := n.Node.Do(ctx, op)
	return result, markUnlessRejected(err)
}

func (n errorMarkingNode) CatchUp(ctx context.Context) error {
	return markUnlessRejected(n.Node.CatchUp(ctx))
}

func markUnlessRejected(err error) error {
	if _, rejected := errors.AsType[*metadata.APIError](err); rejected || err == nil {
		return err
	}
	return controllerError{err}
}

// firstErrors returns the first error that the controller's absence has caused, and the first other error.
func firstErrors(errs ...error) (ofController, other error) {
	for _, err := range errs {
		if isControllerError(err) {
			ofController = cmp.Or(ofController, err)
		} else {
			other = cmp.Or(other, err)
		}
	}
	return ofController, other
}
