// Package faults implements rule-based fault injection for brokers.
//
// Each cluster has one List of rules. A rule "hits" a request when it matches and triggers. The rules are evaluated in
// creation order until one applies an action. Rules that only observe count the request and let the evaluation
// continue. The evaluation is deterministic: it uses neither a clock nor a goroutine, so the same rules and seeds hit
// the same requests each time.
//
// List.Attach connects the rules to a broker's server (package wire). An injected error is set on the topics,
// partitions or groups of the response that the rule selects (its "rows", see package message), or at the level where
// Kafka returns that error. The rest of the request is handled normally.
package faults
