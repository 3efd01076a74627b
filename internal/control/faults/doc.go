// Package faults makes brokers fail on purpose, by rules.
//
// A List belongs to a cluster. Its rules are tried in the order in which they were made, and the first that acts ends
// the search; rules that only observe count the request and let the search go on. The decision needs neither clock nor
// goroutine: the same rules and seeds hit the same requests each time.
//
// List.Attach connects the rules with a broker's server (package wire). An error stands in the rows of the answer that
// the rule is about, or as high up as Kafka has this error. All other rows are handled as ever.
package faults
