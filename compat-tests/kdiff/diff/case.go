// Package diff sends the same requests to two Kafka-protocol brokers and compares their responses, request by request.
//
// A Case is a function that talks to one broker through a T. It runs twice, once per side. Whatever it receives is
// recorded as a Step: a label, an outcome and the response as a generic tree. Values that a broker chooses itself
// (topic ids, producer ids, hosts ...) are replaced by symbols in order of first appearance (see normaliser), so that
// relations between responses are still compared. Cases hold no expectations: side A, the oracle, is the reference.
//
// A T and its Conns belong to the goroutine that runs the case; the two sides share nothing.
package diff

import (
	"fmt"
	"strings"
)

// A Case is one conversation to compare.
type Case struct {
	Name string   // AREA/what_it_does[/vN]
	IDs  []string // ids of the behaviour checklist that it touches
	Run  func(*T)

	// Exclusive marks a case that changes or reads cluster-wide state. Such cases run one at a time, after the concurrent
	// ones.
	Exclusive bool

	// Cluster marks a case for sides of several nodes; all others are for one.
	Cluster bool

	// Secure marks a case for sides with SASL authentication and ACLs; all others are for sides without.
	Secure bool

	// Tiered marks a case for sides with tiered storage; all others are for sides without.
	Tiered bool

	// Outage marks a case that sees a node stop (T.NodeStops). These cases run last and concurrently, and share one
	// outage.
	Outage bool

	// Before40 marks a case for an oracle before Kafka 4.0.
	Before40 bool
}

// area is the part of the name before the first slash.
func (c Case) area() string {
	area, _, _ := strings.Cut(c.Name, "/")
	return area
}

// A List collects cases.
type List struct{ Cases []Case }

// Add appends one case; ids are separated by spaces.
func (l *List) Add(name, ids string, run func(*T)) {
	l.Cases = append(l.Cases, Case{Name: name, IDs: strings.Fields(ids), Run: run})
}

// AddExclusive appends a case that runs while no other case does.
func (l *List) AddExclusive(name, ids string, run func(*T)) {
	l.Cases = append(l.Cases, Case{Name: name, IDs: strings.Fields(ids), Run: run, Exclusive: true})
}

// AddSecure appends a case in which clients authenticate (kit.User).
func (l *List) AddSecure(name, ids string, run func(*T)) {
	l.Cases = append(l.Cases, Case{Name: name, IDs: strings.Fields(ids), Run: run, Secure: true})
}

// EachSecure is Each for cases in which clients authenticate.
func (l *List) EachSecure(name, ids string, versions []int16, run func(*T, int16)) {
	for _, v := range versions {
		l.AddSecure(fmt.Sprintf("%s/v%d", name, v), ids, inVersion(v, run))
	}
}

// AddTiered appends a case for sides with tiered storage.
func (l *List) AddTiered(name, ids string, run func(*T)) {
	l.Cases = append(l.Cases, Case{Name: name, IDs: strings.Fields(ids), Run: run, Tiered: true})
}

// AddOutage appends a case that sees a node stop.
func (l *List) AddOutage(name, ids string, run func(*T)) {
	l.Cases = append(l.Cases, Case{Name: name, IDs: strings.Fields(ids), Run: run, Outage: true})
}

// Each appends one case per version, named name/vN.
func (l *List) Each(name, ids string, versions []int16, run func(*T, int16)) {
	for _, v := range versions {
		l.Add(fmt.Sprintf("%s/v%d", name, v), ids, inVersion(v, run))
	}
}

// EachExclusive is Each for exclusive cases.
func (l *List) EachExclusive(name, ids string, versions []int16, run func(*T, int16)) {
	for _, v := range versions {
		l.AddExclusive(fmt.Sprintf("%s/v%d", name, v), ids, inVersion(v, run))
	}
}

// inVersion returns a case about one version.
func inVersion(v int16, run func(*T, int16)) func(*T) {
	return func(t *T) {
		t.about = &v
		run(t, v)
	}
}

// Range lists the versions from first to last.
func Range(first, last int16) []int16 {
	var vs []int16
	for v := first; v <= last; v++ {
		vs = append(vs, v)
	}
	return vs
}

// Versions lists the given versions.
func Versions(vs ...int16) []int16 { return vs }
