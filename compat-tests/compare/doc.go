// Package compare runs the workloads of make compare on two builds of the broker. internal/testutil/comparison defines
// and judges them, and bench/README.md describes the method. It needs Linux, whose /proc shows what a process has used.
package compare
