// Package storetest has an object store that injects faults, and the tests that every store must pass.
package storetest

import (
	"context"
	"errors"

	"github.com/kbroker/kbroker/internal/objectstore"
)

// ErrInjected is the error of an injected fault.
var ErrInjected = errors.New("injected fault")

// Fault is what happens to one call.
type Fault int

// The faults that can be injected.
const (
	None Fault = iota
	// Fail returns ErrInjected without any effect.
	Fail
	// LoseResponse executes the call, and then returns ErrInjected.
	LoseResponse
	// FlipBit changes one bit of the data that is read or written, and reports success.
	FlipBit
	// Ignore reports success without any effect, like a server that responds to everything with a maintenance page. A
	// listing is empty, and a read returns MaintenancePage.
	Ignore
)

// MaintenancePage is what a read returns with the fault Ignore.
const MaintenancePage = "<html><body>We will be back soon.</body></html>"

// Call describes a call to a Store method.
type Call struct {
	// Method is put, create, get, list or delete.
	Method string
	Name   string
}

func (c Call) String() string { return c.Method + " " + c.Name }

// Faulty wraps a store, so that a test can delay calls, make them fail, or corrupt their data.
type Faulty struct {
	Store objectstore.Store
	// Before is called before each call, and returns the fault to inject. It may block, so that a simulation decides when
	// the call happens.
	Before func(Call) Fault
}

// run performs a call by running f, and injects the fault that Before returns. The argument of f is true if f must flip
// a bit of the data.
func (s Faulty) run(method, name string, f func(flip bool) error) error {
	fault := s.Before(Call{Method: method, Name: name})
	if fault == Fail {
		return ErrInjected
	}
	if fault == Ignore {
		return nil
	}
	if err := f(fault == FlipBit); err != nil || fault != LoseResponse {
		return err
	}
	return ErrInjected
}

func flipIf(flip bool, data []byte) []byte {
	if flip && len(data) > 0 {
		data = append([]byte(nil), data...)
		data[len(data)/2] ^= 1
	}
	return data
}

// Put implements objectstore.Store.
func (s Faulty) Put(ctx context.Context, name string, data []byte) error {
	return s.run("put", name, func(flip bool) error { return s.Store.Put(ctx, name, flipIf(flip, data)) })
}

// Create implements objectstore.Store.
func (s Faulty) Create(ctx context.Context, name string, data []byte) error {
	return s.run("create", name, func(flip bool) error { return s.Store.Create(ctx, name, flipIf(flip, data)) })
}

// Get implements objectstore.Store.
func (s Faulty) Get(ctx context.Context, name string, maxBytes int64) (data []byte, err error) {
	data = []byte(MaintenancePage)
	err = s.run("get", name, func(flip bool) (err error) {
		data, err = s.Store.Get(ctx, name, maxBytes)
		data = flipIf(flip, data)
		return err
	})
	if err != nil {
		return nil, err
	}
	return data, nil
}

// ReadAt implements objectstore.Store.
func (s Faulty) ReadAt(ctx context.Context, name string, buf []byte, offset int64) error {
	copy(buf, MaintenancePage)
	return s.run("get", name, func(flip bool) error {
		err := s.Store.ReadAt(ctx, name, buf, offset)
		copy(buf, flipIf(flip, buf))
		return err
	})
}

// List implements objectstore.Store.
func (s Faulty) List(ctx context.Context, dir string) (objects []objectstore.Object, err error) {
	err = s.run("list", dir, func(bool) (err error) {
		objects, err = s.Store.List(ctx, dir)
		return err
	})
	if err != nil {
		return nil, err
	}
	return objects, nil
}

// Delete implements objectstore.Store.
func (s Faulty) Delete(ctx context.Context, name string) error {
	return s.run("delete", name, func(bool) error { return s.Store.Delete(ctx, name) })
}
