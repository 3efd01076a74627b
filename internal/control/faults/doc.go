// Package faults implements rule-based fault injection for brokers.
//
// Each cluster has one List of rules. A fault is a rule that has been added to the List. A rule "hits" a request if the
// request matches the rule's filters and isn't exempted by the rule's Skip, Times or Probability field. The rules are
// evaluated in creation order until one applies an action. A rule with Observe set only counts the request, and lets
// the evaluation continue. The evaluation is deterministic: it uses neither a clock nor a goroutine, so the same rules
// and seeds hit the same requests each time.
//
// List.Attach connects the rules to a broker's server (package wire). A rule that injects an error sets it only on the
// topics, partitions or groups that the rule selects. Package message calls these entries of a request or response
// "rows". The rest of the request is handled normally. If Kafka returns that error at another level, such as the top
// level of the response, the error is set there instead.
package faults
