// Package faults implements rule-based fault injection for brokers.
//
// A List belongs to a cluster. Its rules are evaluated in the order of their creation, until one applies an action;
// rules that only observe count the request and let the evaluation continue. The decision needs neither a clock nor a
// goroutine: the same rules and seeds hit the same requests each time.
//
// List.Attach connects the rules to a broker's server (package wire). An error is set on the topics, partitions or
// groups of the response that the rule selects (its "rows", see package message), or at the level where Kafka returns
// that error. The rest of the request is handled normally.
package faults
