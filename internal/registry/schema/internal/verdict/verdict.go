// Package verdict collects the reasons why one schema cannot read data written with another schema, and bounds the
// comparison's work.
package verdict

import (
	"fmt"
	"strings"
)

const (
	// MaxSteps bounds the work of comparing two schemas to about a second of CPU time. A step is one comparison of two
	// schema elements.
	MaxSteps = 5_000_000
	// MaxDepth bounds how deeply a comparison follows nested types.
	MaxDepth = 10_000
	// MaxReasons bounds the number of reported reasons.
	MaxReasons = 100
	// maxPathBytes is the maximum length of a reported path. Only the end of a longer path is shown.
	maxPathBytes = 1000
)

// Report is the outcome of one comparison.
type Report struct {
	// Reader and Writer are the names by which the reported reasons refer to the two schemas, such as "new" and "old".
	Reader, Writer string

	reasons   []string
	steps     int
	depth     int
	exhausted bool
}

// Add adds an incompatibility. name is the error type that Confluent's registry uses for it. info may be empty.
func (r *Report) Add(name, description, info string) {
	if r.Full() {
		return
	}
	if info != "" {
		info = ", additionalInfo:'" + info + "'"
	}
	r.reasons = append(r.reasons, fmt.Sprintf("{errorType:'%s', description:'%s'%s}", name, description, info))
}

// Full reports whether Add would drop further reasons, because MaxReasons or a work limit has been reached.
func (r *Report) Full() bool { return len(r.reasons) >= MaxReasons || r.exhausted }

// Spend adds steps to the total that MaxSteps limits, and reports whether the comparison may continue.
func (r *Report) Spend(steps int) bool {
	if !r.exhausted {
		r.steps += steps
		r.exhausted = r.steps > MaxSteps
	}
	return !r.exhausted
}

// Enter counts a step and descends one nesting level. It reports whether the comparison may continue, in which case the
// caller must call Leave afterwards.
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

// Leave undoes Enter.
func (r *Report) Leave() { r.depth-- }

// Reasons returns the incompatibilities, or nil if the schemas are compatible. A comparison that exceeded a limit
// counts as incompatible.
func (r *Report) Reasons() []string {
	if !r.exhausted {
		return r.reasons
	}
	return append(r.reasons, fmt.Sprintf("{errorType:'TOO_COMPLEX', description:'The schemas could not be compared "+
		"within %d steps and %d levels of nesting. To skip the comparison, set the compatibility "+
		"level to NONE'}", MaxSteps, MaxDepth))
}

// Path is a position in a schema or a record. Appending to a path takes constant time at any depth. A nil Path is the
// root.
type Path struct {
	parent *Path
	name   string
}

// To returns the path below p with these names appended.
func (p *Path) To(names ...string) *Path {
	for _, name := range names {
		p = &Path{p, name}
	}
	return p
}

// String returns the names, each preceded by a slash.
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
