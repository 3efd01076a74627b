// Package deletions tests that all code that truncates or deletes users' data is listed in
// docs/contributing/deletions.md, together with the evidence that it requires.
package deletions
