// Package verdict collects why one schema can't read what another wrote, and bounds the work of finding out.
package verdict

import (
	"fmt"
	"strings"
)

const (
	// MaxSteps is the most comparisons of parts of two schemas: about a second of CPU.
	MaxSteps = 5_000_000
	// MaxDepth is how deep a comparison follows types into types.
	MaxDepth = 10_000
	// MaxReasons is how many reasons are told.
	MaxReasons = 100
	// maxPathBytes is how much of the end of a path is told.
	maxPathBytes = 1000
)

// Report is the outcome of one comparison.
type Report struct {
	// Reader and Writer are what the descriptions call the two schemas, such as "new" and "old".
	Reader, Writer string

	reasons   []string
	steps     int
	depth     int
	exhausted bool
}

// Add notes a reason. Its name is the one that Confluent's registry has for it; info may be empty.
func (r *Report) Add(name, description, info string) {
	if r.Full() {
		return
	}
	if info != "" {
		info = ", additionalInfo:'" + info + "'"
	}
	r.reasons = append(r.reasons, fmt.Sprintf("{errorType:'%s', description:'%s'%s}", name, description, info))
}

// Full reports whether further reasons are dropped.
func (r *Report) Full() bool { return len(r.reasons) >= MaxReasons || r.exhausted }

// Spend counts steps, and reports whether the comparison may go on.
func (r *Report) Spend(steps int) bool {
	if !r.exhausted {
		r.steps += steps
		r.exhausted = r.steps > MaxSteps
	}
	return !r.exhausted
}

// Enter counts a step one level down, and reports whether the comparison may go on. If so, Leave must follow.
func (r *Report) Enter() bool {
	if r.depth >= MaxDepth {
		r.exhausted = true
	}
	if !r.Spend(1) {
		return false
	}
	r.depth++
	return true
}

// Leave ends what Enter began.
func (r *Report) Leave() { r.depth-- }

// Reasons returns nothing if the schemas are compatible. A comparison that met a limit counts as incompatible.
func (r *Report) Reasons() []string {
	if !r.exhausted {
		return r.reasons
	}
	return append(r.reasons, fmt.Sprintf("{errorType:'TOO_COMPLEX', description:'The schemas could not be compared "+
		"within %d steps and %d levels; the compatibility level NONE skips the comparison'}", MaxSteps, MaxDepth))
}

// Path is a place in a schema or a record. Going down costs the same at any depth; nil is the top.
type Path struct {
	parent *Path
	name   string
}

// To returns the place below p that the names lead to.
func (p *Path) To(names ...string) *Path {
	for _, name := range names {
		p = &Path{p, name}
	}
	return p
}

// String returns the names, each behind a slash.
func (p *Path) String() string {
	s := ""
	for ; p != nil; p = p.parent {
		if len(s)+len(p.name) > maxPathBytes {
			return "/..." + s
		}
		s = "/" + p.name + s
	}
	return "/" + strings.TrimPrefix(s, "/")
}
