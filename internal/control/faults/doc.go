// Package faults implements rule-based fault injection for brokers.
//
// Each cluster has one List of rules. A rule "hits" a request if the request matches the rule's filters, and the rule's
// Skip, Times and Probability fields select it from among the matching requests. The rules are evaluated in creation
// order until one applies an action. Rules that only observe count the request and let the evaluation continue. The
// evaluation is deterministic: it uses neither a clock nor a goroutine, so the same rules and seeds hit the same
// requests each time.
//
// List.Attach connects the rules to a broker's server (package wire). A rule selects topics, partitions or groups
// (called "rows" in package message), and its error is set on those entries of the response. The rest of the request is
// handled normally. If Kafka returns that error at another level, such as the top level of the response, the error is
// set there instead.
package faults
