// Package migration moves an Apache Kafka that has been in use to kbroker, by each procedure of the manual, and then
// backs the result up and restores it. On a Kafka that was started a minute ago, all epochs and start offsets are zero,
// which hides many mistakes.
//
// The Kafka has three nodes. Its history is built once, and each procedure gets a copy of its directories.
// KBROKER_SEED selects another history. Transactional producers and an exactly-once Streams application run before and
// after each move, with the same IDs, and their output must be what their input implies.
package migration
