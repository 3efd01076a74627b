// Package soak checks that a broker keeps running within a small budget, in memory and on disk, or on a small volume:
// retention and compaction free all that they may, and the broker's memory stays level. The nightly run has it, as make
// nightly-soak.
package soak
