// Package faults injects failures into brokers, by rules.
//
// A List belongs to a cluster. Its rules are evaluated in the order of their creation, until one acts; rules that only
// observe count the request and let the evaluation continue. The decision needs neither a clock nor a goroutine: the
// same rules and seeds hit the same requests each time.
//
// List.Attach connects the rules to a broker's server (package wire). An error goes into the response rows that the
// rule selects, or to the level at which Kafka returns that error. All other rows are handled normally.
package faults
