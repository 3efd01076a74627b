package clients

import "sync/atomic"

// Link points from a connection to its client's row. A Link that isn't attached counts nothing. Its methods may be
// called from any goroutine, with any lock held.
type Link struct {
	row      atomic.Pointer[row]
	software atomic.Pointer[Software]
	conn     Activity // Table.mu guards it
}

// SetSoftware notes the name and version in an ApiVersions request. It doesn't retain them.
func (l *Link) SetSoftware(name, version string) {
	l.software.Store(&Software{Name: ownText(name), Version: ownText(version)})
}

// Software returns the connection's software, which is zero if the client hasn't named it.
func (l *Link) Software() Software {
	if s := l.software.Load(); s != nil {
		return *s
	}
	return Software{}
}

// Throttled notes the throttle time of a response.
func (l *Link) Throttled(millis int64) {
	if r := l.row.Load(); r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.throttles[0] = max(r.throttles[0], millis)
	}
}

// Failed notes a denial or a failed login. It doesn't retain the name of the resource.
func (l *Link) Failed(f Failure) {
	if r := l.row.Load(); r != nil {
		f.Time, f.Resource = shownTime(f.Time), ownText(f.Resource)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.failure = &f
	}
}

// Tally counts the bytes of a request's partitions. It locks the row once for adjacent partitions of the same topic.
type Tally struct {
	link      *Link
	topic     [16]byte
	bytes     int64
	direction direction
}

// Producing returns a Tally of appended bytes.
func (l *Link) Producing() Tally { return Tally{link: l, direction: produced} }

// Fetching returns a Tally of the bytes of records that are sent.
func (l *Link) Fetching() Tally { return Tally{link: l, direction: fetched} }

// Add counts the bytes of a partition. Flush must follow the last call.
func (t *Tally) Add(topic [16]byte, bytes int64) {
	if t.bytes > 0 && t.topic != topic {
		t.Flush()
	}
	t.topic = topic
	t.bytes += bytes
}

// Flush passes the bytes on to the row.
func (t *Tally) Flush() {
	if r := t.link.row.Load(); r != nil && t.bytes > 0 {
		r.mu.Lock()
		counts := r.latest
		if counts == nil || r.latestTopic != t.topic {
			counts = r.trafficIn(t.topic)
		}
		counts[t.direction][0] += t.bytes
		r.mu.Unlock()
	}
	t.bytes = 0
}
