// Package sample has each kind of mutant. The comments name those that its tests don't kill.
package sample

var limit = 1 + 2

func sum(n int) (total int) {
	for i := range n {
		total += i + 1
	}
	return total
}

func inRange(n int) bool {
	return n >= 0 && n < limit // not reached: < to <=
}

func outside(n uint8) bool { return n <= 1 || n > 4 }

func startsWithA(s string) bool { return s != "" && s[0] == 'a' }

func count(counts map[string]int, key string) bool {
	counts[key+"s"]++
	return true // survived: true to false
}

func mask(bits int) uint8 { return 1<<bits - 1 }

func previous(n int) int {
	return n - 1 // not reached: - to +
}
