package objectstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// Memory is an in-memory Store. The zero value is empty and ready to use. Its fields must not be changed while a method
// is running.
type Memory struct {
	// Now returns the modification time of new objects; nil means time.Now.
	Now func() time.Time
	// MaxBytes limits the total size of the objects; 0 means no limit.
	MaxBytes int64

	mu      sync.Mutex
	objects map[string]memoryObject
	bytes   int64
}

type memoryObject struct {
	data     []byte
	modified time.Time
}

// Bytes returns the total size of the objects.
func (m *Memory) Bytes() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.bytes
}

// Put implements Store.
func (m *Memory) Put(ctx context.Context, name string, data []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.put(ctx, name, data)
}

// Create implements Store.
func (m *Memory) Create(ctx context.Context, name string, data []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if existing, ok := m.objects[name]; ok && !slices.Equal(existing.data, data) {
		return fmt.Errorf("%s: %w", name, ErrExists)
	}
	return m.put(ctx, name, data)
}

func (m *Memory) put(ctx context.Context, name string, data []byte) error {
	if err := errors.Join(ctx.Err(), CheckName(name)); err != nil {
		return err
	}
	growth := int64(len(data) - len(m.objects[name].data))
	if m.MaxBytes > 0 && growth > 0 && m.bytes+growth > m.MaxBytes {
		return fmt.Errorf("%s: %w", name, ErrNoSpace)
	}
	now := time.Now
	if m.Now != nil {
		now = m.Now
	}
	if m.objects == nil {
		m.objects = map[string]memoryObject{}
	}
	m.objects[name] = memoryObject{data: slices.Clone(data), modified: now()}
	m.bytes += growth
	return nil
}

// contents returns an object's bytes, which the caller must not modify.
func (m *Memory) contents(ctx context.Context, name string) ([]byte, error) {
	if err := errors.Join(ctx.Err(), CheckName(name)); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	o, ok := m.objects[name]
	if !ok {
		return nil, fmt.Errorf("%s: %w", name, ErrNotFound)
	}
	return o.data, nil
}

// Get implements Store.
func (m *Memory) Get(ctx context.Context, name string, maxBytes int64) ([]byte, error) {
	data, err := m.contents(ctx, name)
	if int64(len(data)) > maxBytes {
		return nil, TooLarge(name, maxBytes)
	}
	return slices.Clone(data), err
}

// ReadAt implements Store.
func (m *Memory) ReadAt(ctx context.Context, name string, buf []byte, offset int64) error {
	length := int64(len(buf))
	if err := CheckRange(name, offset, length); err != nil {
		return err
	}
	data, err := m.contents(ctx, name)
	if err != nil {
		return err
	}
	if offset+length > int64(len(data)) {
		return RangeError(name, offset, length)
	}
	copy(buf, data[offset:])
	return nil
}

// List implements Store.
func (m *Memory) List(ctx context.Context, dir string) ([]Object, error) {
	if err := errors.Join(ctx.Err(), CheckName(dir)); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	var objects []Object
	for name, o := range m.objects {
		if relative, ok := strings.CutPrefix(name, dir+"/"); ok {
			objects = append(objects, Object{Name: relative, Bytes: int64(len(o.data)), Modified: o.modified})
		}
	}
	return SortByName(objects), nil
}

// Delete implements Store.
func (m *Memory) Delete(ctx context.Context, name string) error {
	if err := errors.Join(ctx.Err(), CheckName(name)); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bytes -= int64(len(m.objects[name].data))
	delete(m.objects, name)
	return nil
}
