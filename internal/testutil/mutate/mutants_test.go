package main

import (
	"slices"
	"strings"
	"testing"
)

func TestMutantsChangeOneOperatorInAFunction(t *testing.T) {
	const head = "package p\nvar limit = 1 + 2\n"
	source := []byte(head + "func f(a int) bool { a++; return a < limit }")
	mutants, err := mutantsOf("p.go", source)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, m := range mutants {
		got = append(got, strings.TrimPrefix(string(m.apply(source)), head+"func f(a int) bool "))
	}
	want := []string{"{ a--; return a < limit }", "{ a++; return a <= limit }", "{ a++; return a >= limit }"}
	if !slices.Equal(got, want) {
		t.Errorf("mutants are %q, want %q", got, want)
	}
}
