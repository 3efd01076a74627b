// Package timeheap implements a min-heap ordered by deadline, on which the broker's timers are built.
package timeheap

import "container/heap"

// Entry is an item with a deadline. The caller chooses the unit of the deadline. An entry is in at most one Heap.
type Entry[T any] struct {
	// At is the deadline, and Order breaks ties. Both may change while the entry is in a heap, provided that Put is called
	// afterwards.
	At    int64
	Order uint64
	Value T
	// position is the entry's index in the heap plus 1, or 0 if it is not in a heap.
	position int
}

// Queued reports whether the entry is in a heap.
func (e *Entry[T]) Queued() bool { return e.position > 0 }

// Before reports whether e is due before other.
func (e *Entry[T]) Before(other *Entry[T]) bool {
	if e.At != other.At {
		return e.At < other.At
	}
	return e.Order < other.Order
}

// Heap is a min-heap of entries, ordered by deadline. It is not safe for concurrent use.
type Heap[T any] []*Entry[T]

// First returns the entry that is due next; nil if there is none.
func (h Heap[T]) First() *Entry[T] {
	if len(h) == 0 {
		return nil
	}
	return h[0]
}

// Put adds an entry, or reorders it after its deadline has changed.
func (h *Heap[T]) Put(e *Entry[T]) {
	if e.Queued() {
		heap.Fix((*ordered[T])(h), e.position-1)
	} else {
		heap.Push((*ordered[T])(h), e)
	}
}

// Remove removes an entry, and reports whether it was in the heap.
func (h *Heap[T]) Remove(e *Entry[T]) bool {
	if !e.Queued() {
		return false
	}
	heap.Remove((*ordered[T])(h), e.position-1)
	return true
}

// ordered implements heap.Interface.
type ordered[T any] []*Entry[T]

func (h ordered[T]) Len() int           { return len(h) }
func (h ordered[T]) Less(i, j int) bool { return h[i].Before(h[j]) }

func (h ordered[T]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].position, h[j].position = i+1, j+1
}

func (h *ordered[T]) Push(x any) {
	e := x.(*Entry[T])
	*h = append(*h, e)
	e.position = len(*h)
}

func (h *ordered[T]) Pop() any {
	last := len(*h) - 1
	e := (*h)[last]
	(*h)[last], e.position = nil, 0
	*h = (*h)[:last]
	return e
}
