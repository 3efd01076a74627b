package serde

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

const (
	// maxCached limits the number of lookups that a Codec caches. maxCachedBytes limits the total size of the cached
	// schema texts.
	maxCached      = 4096
	maxCachedBytes = 32 << 20
	// failureLifetime is how long a failed lookup is cached, so that a series of records with an unknown ID does not cause
	// one request per record.
	failureLifetime = 5 * time.Second
)

// lookup is a query to the registry: by ID within a subject's context, or by GUID.
type lookup struct {
	id            int
	subject, guid string
}

func (l lookup) String() string {
	if l.guid != "" {
		return "schema " + l.guid
	}
	return fmt.Sprintf("schema %d", l.id)
}

type lookupResult struct {
	key   lookup
	found Registered
	bytes int
	// err is the error of a failed lookup. It is cached until expires.
	err     error
	expires time.Time
}

// cache is an LRU cache of lookup results.
type cache struct {
	mu      sync.Mutex
	results map[lookup]*list.Element
	byUse   list.List
	bytes   int
}

func (c *Codec) find(ctx context.Context, key lookup) (Registered, error) {
	if a := c.cache.get(key); a != nil {
		return a.found, a.err
	}
	a := &lookupResult{key: key}
	if key.guid != "" {
		a.found, a.err = c.source.SchemaByGUID(ctx, key.guid)
	} else {
		a.found, a.err = c.source.SchemaByID(ctx, key.id, key.subject)
	}
	if a.err == nil {
		a.bytes = a.found.Schema.TotalBytes()
	} else {
		a.err, a.expires = fmt.Errorf("%s: %w", key, a.err), time.Now().Add(failureLifetime)
	}
	if a.err == nil || ctx.Err() == nil || errors.Is(a.err, ErrNotFound) {
		// An error from a canceled lookup is not cached, so that other callers don't receive it.
		c.cache.put(a)
	}
	return a.found, a.err
}

func (c *cache) get(key lookup) *lookupResult {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.results[key]
	if e == nil {
		return nil
	}
	a := e.Value.(*lookupResult)
	if a.err != nil && time.Now().After(a.expires) {
		return nil
	}
	c.byUse.MoveToFront(e)
	return a
}

func (c *cache) put(a *lookupResult) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.results == nil {
		c.results = map[lookup]*list.Element{}
	}
	if old := c.results[a.key]; old != nil {
		c.remove(old)
	}
	c.results[a.key] = c.byUse.PushFront(a)
	c.bytes += a.bytes
	// The new result stays, even if it exceeds the size limit by itself.
	for len(c.results) > maxCached || (c.bytes > maxCachedBytes && len(c.results) > 1) {
		c.remove(c.byUse.Back())
	}
}

func (c *cache) remove(e *list.Element) {
	a := c.byUse.Remove(e).(*lookupResult)
	delete(c.results, a.key)
	c.bytes -= a.bytes
}
