package tier

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/internal/objectstore"
)

// parallelRequests is how many small requests one task sends at the same time.
const parallelRequests = 8

// putUnconfirmed writes a small object.
func putUnconfirmed(ctx context.Context, store objectstore.Store, key string, data []byte) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := store.Put(ctx, key, data)
	if err != nil && ctx.Err() == nil { // only the response may have been lost
		err = store.Put(ctx, key, data)
	}
	if err != nil {
		return fmt.Errorf("writing %s: %w", key, err)
	}
	return nil
}

// putSmall writes a small object, and reads it back.
func putSmall(ctx context.Context, store objectstore.Store, key string, data []byte) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := putUnconfirmed(ctx, store, key, data); err != nil {
		return err
	}
	stored, err := store.Get(ctx, key, int64(len(data)))
	differs := err == nil && !bytes.Equal(stored, data)
	if differs || errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, objectstore.ErrTooLarge) {
		err = errForgedResponse
	}
	if err != nil {
		return fmt.Errorf("reading back %s: %w", key, err)
	}
	return nil
}

// listSmall lists a directory that has few objects.
func (e *env) listSmall(ctx context.Context, dir string) ([]objectstore.Object, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return list(ctx, e.cfg.Store, dir)
}

func list(ctx context.Context, store objectstore.Store, dir string) ([]objectstore.Object, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	objects, err := store.List(ctx, dir)
	if err != nil {
		return nil, fmt.Errorf("listing %s: %w", dir, err)
	}
	return objects, nil
}

// lock is a mutex that may be held during requests, because a waiter can give up.
type lock chan struct{}

func newLock() lock { return make(lock, 1) }

func (l lock) acquire(ctx context.Context) error {
	select {
	case l <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l lock) release() { <-l }

const (
	// A token has the same form as the result of NewStoreID.
	tokenAlphabet = "abcdefghijklmnopqrstuvwxyz234567"
	tokenLength   = 26
)

// newToken returns a name that has never been used.
func (e *env) newToken() string {
	token := make([]byte, tokenLength)
	for i := range token {
		token[i] = tokenAlphabet[e.random()%uint64(len(tokenAlphabet))]
	}
	return string(token)
}

func isToken(name string) bool {
	return len(name) == tokenLength && len(bytes.Trim([]byte(name), tokenAlphabet)) == 0
}
