package sample

import "testing"

func TestArithmetic(t *testing.T) {
	counts := map[string]int{}
	count(counts, "key")
	if sum(3) != 6 || counts["keys"] != 1 || mask(3) != 7 {
		t.Fail()
	}
}

func TestConditions(t *testing.T) {
	if !inRange(0) || inRange(-1) || !outside(1) || outside(4) || startsWithA("") || !startsWithA("a") {
		t.Fail()
	}
}

// TestBroken reaches previous, but fails without a mutant.
func TestBroken(t *testing.T) { t.Fatal(previous(1)) }
