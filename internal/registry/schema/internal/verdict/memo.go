package verdict

// stepsPerPair is the number of steps charged for caching a pair, so that MaxSteps also bounds memory.
const stepsPerPair = 4

type outcome uint8

const (
	// A pair of types is pending while it is being compared. If a cycle reaches the pair again during that comparison, the
	// pair is assumed to be compatible, and its outcome becomes "assumed".
	pending outcome = iota + 1
	assumed
	yes
	no
)

// Memo caches the compatibility results of pairs of types, which may form cycles. The zero value is ready to use.
type Memo[Pair comparable] struct {
	known map[Pair]outcome
	// accepted are the compatible pairs, in the order in which they were decided.
	accepted []Pair
}

// Decide reports whether a pair is compatible, calling compare unless the result is cached. A pair that is reached
// again while it is being compared is assumed to be compatible. If that assumption proves wrong, the cached results
// that may depend on it are discarded.
func (m *Memo[Pair]) Decide(r *Report, pair Pair, compare func() bool) bool {
	if known := m.known[pair]; known != 0 {
		if known == pending {
			m.known[pair] = assumed
		}
		return r.Spend(1) && known != no
	}
	if !r.Spend(stepsPerPair) || !r.Enter() {
		return false
	}
	defer r.Leave()
	if m.known == nil {
		m.known = map[Pair]outcome{}
	}
	m.known[pair] = pending
	before := len(m.accepted)
	if compare() {
		m.known[pair], m.accepted = yes, append(m.accepted, pair)
		return true
	}
	if m.known[pair] == assumed {
		for _, uncertain := range m.accepted[before:] {
			delete(m.known, uncertain)
		}
		m.accepted = m.accepted[:before]
	}
	m.known[pair] = no
	return false
}
