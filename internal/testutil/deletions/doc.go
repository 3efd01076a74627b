// Package deletions tests that all code that truncates or deletes users' data is listed in ARCHITECTURE.md, together
// with the evidence that it requires.
package deletions
