// Package objectstore stores immutable objects in a directory, in memory or in an S3 bucket, behind one interface.
//
// All stores guarantee that an object is written atomically, that it is durable when the write returns, and that reads
// and listings see every write and deletion that has returned. A call that failed may still have taken effect. Stores
// don't detect corruption at rest, so callers keep checksums of their own.
//
// Package s3store has the store for S3, and package storetest has a store that injects faults.
package objectstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"
)

// Store is a set of named objects. Names are slash-separated paths, as fs.ValidPath defines them. A Store is safe for
// concurrent use, even by several processes. Its methods don't retain slice arguments, and only ReadAt modifies its
// slice argument.
type Store interface {
	// Put stores an object, replacing any existing object with the same name.
	Put(ctx context.Context, name string, data []byte) error
	// Create is like Put, but returns ErrExists if an object with that name and different contents exists. Some S3 servers
	// and file systems can't make that check atomic, so Create guards against accidents and must not be used as a lock.
	Create(ctx context.Context, name string, data []byte) error
	// Get returns an object. It returns ErrTooLarge if the object is larger than maxBytes.
	Get(ctx context.Context, name string, maxBytes int64) ([]byte, error)
	// ReadAt fills buf, which must not be empty, with the object's bytes starting at offset. It returns ErrRange if the
	// object is too short. After an error, the contents of buf are undefined.
	ReadAt(ctx context.Context, name string, buf []byte, offset int64) error
	// List returns the objects below a directory, at any depth, sorted by name. A directory that doesn't exist is treated
	// as empty. An object that exists during the whole call is always listed.
	List(ctx context.Context, dir string) ([]Object, error)
	// Delete removes an object durably. Deleting a missing object is not an error.
	Delete(ctx context.Context, name string) error
}

// Address returns where a store keeps its objects, or "" if it has no Address method.
func Address(s Store) string {
	if addressed, ok := s.(interface{ Address() string }); ok {
		return addressed.Address()
	}
	return ""
}

// Object is an entry of a listing.
type Object struct {
	// Name is relative to the listed directory.
	Name  string
	Bytes int64
	// Modified is the modification time according to the store's clock.
	Modified time.Time
}

// Errors of all stores. They are wrapped, so test for them with errors.Is.
var (
	ErrNotFound = errors.New("object not found")
	ErrExists   = errors.New("object already exists")
	ErrTooLarge = errors.New("object is larger than expected")
	ErrRange    = errors.New("range is outside the object")
	// ErrNoSpace means that the disk is full or that a quota is exhausted.
	ErrNoSpace = errors.New("no space left")
	// ErrUnexpectedResponse means that a server reported success, but didn't do what was requested, or isn't an object
	// store. It says nothing about the object.
	ErrUnexpectedResponse = errors.New("unexpected response from the object store")
)

// MaxListed is the maximum number of objects in a listing. With objects of 16 MiB, that is 300 TiB.
const MaxListed = 20_000_000

// ErrTooManyObjects is returned for a listing that exceeds MaxListed.
var ErrTooManyObjects = fmt.Errorf("the directory has more than %d objects", MaxListed)

// CheckName validates the name of an object or a directory. Like the functions below, it is a helper for Store
// implementations.
func CheckName(name string) error {
	if !fs.ValidPath(name) || name == "." || strings.Contains(name, `\`) {
		return fmt.Errorf("invalid object name %q", name)
	}
	return nil
}

// CheckRange validates the arguments of ReadAt.
func CheckRange(name string, offset, length int64) error {
	if offset < 0 || length <= 0 || offset+length < 0 {
		return RangeError(name, offset, length)
	}
	return CheckName(name)
}

// RangeError returns ErrRange with details.
func RangeError(name string, offset, length int64) error {
	return fmt.Errorf("%s: %d bytes at offset %d: %w", name, length, offset, ErrRange)
}

// TooLarge returns ErrTooLarge with details.
func TooLarge(name string, maxBytes int64) error {
	return fmt.Errorf("%s has more than %d bytes: %w", name, maxBytes, ErrTooLarge)
}

// CompareExisting determines the result of a Create call that found an existing object, by comparing the contents. The
// caller may have written that object itself, in an earlier attempt whose response was lost.
func CompareExisting(ctx context.Context, s Store, name string, data []byte) error {
	existing, err := s.Get(ctx, name, int64(len(data)))
	differs := err == nil && !slices.Equal(existing, data)
	if differs || errors.Is(err, ErrTooLarge) {
		return fmt.Errorf("%s: %w", name, ErrExists)
	}
	return err
}

// confirmBytes is how much of an object Confirm reads.
const confirmBytes = 4 << 10

// Confirm checks that an object that has just been written exists and ends with the same bytes as data. It returns
// ErrUnexpectedResponse if it doesn't.
func Confirm(ctx context.Context, s Store, name string, data []byte) (err error) {
	offset := max(len(data)-confirmBytes, 0)
	stored := make([]byte, len(data)-offset)
	if offset == 0 {
		stored, err = s.Get(ctx, name, int64(len(data)))
	} else {
		err = s.ReadAt(ctx, name, stored, int64(offset))
	}
	switch {
	case errors.Is(err, ErrNotFound):
		return fmt.Errorf("%w: %s was accepted, but doesn't exist", ErrUnexpectedResponse, name)
	case errors.Is(err, ErrTooLarge), errors.Is(err, ErrRange), err == nil && !slices.Equal(stored, data[offset:]):
		return fmt.Errorf("%w: %s was accepted, but has other contents", ErrUnexpectedResponse, name)
	}
	return err
}

// SortByName sorts a listing in place, and returns it.
func SortByName(objects []Object) []Object {
	slices.SortFunc(objects, func(a, b Object) int { return strings.Compare(a.Name, b.Name) })
	return objects
}
