package verdict

// stepsPerPair is what remembering a pair counts for, so that MaxSteps bounds memory too.
const stepsPerPair = 4

type outcome uint8

const (
	// pending pairs are being compared; relied ones too, and a loop has led back to them.
	pending outcome = iota + 1
	relied
	yes
	no
)

// Memo remembers the verdicts on pairs of types, which may form loops. The zero value is ready.
type Memo[Pair comparable] struct {
	known map[Pair]outcome
	// accepted are the pairs with the verdict yes, in the order in which they got it.
	accepted []Pair
}

// Decide returns the verdict on a pair, by compare unless it is known. A pair that is met again while it is being
// compared counts as compatible; if that turns out wrong, what was concluded from it is forgotten.
func (m *Memo[Pair]) Decide(r *Report, pair Pair, compare func() bool) bool {
	if known := m.known[pair]; known != 0 {
		if known == pending {
			m.known[pair] = relied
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
	if m.known[pair] == relied {
		for _, doubtful := range m.accepted[before:] {
			delete(m.known, doubtful)
		}
		m.accepted = m.accepted[:before]
	}
	m.known[pair] = no
	return false
}
