package consumer

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/coord"
)

const (
	// maxPatternInstructions limits the size of a regular expression, in instructions of its compiled program. An
	// expression that lists 300 topics compiles to about 10,000 instructions.
	maxPatternInstructions = 10_000
	// matchIntervalMillis is the minimum interval between two resolutions of a group's regular expressions. It limits the
	// work caused by frequent topic creations and deletions.
	matchIntervalMillis = 1000
)

// Matches are the topics that a regular expression matches.
type Matches struct {
	Topics []string // sorted
	// Version is the modern.Topics.TopicsVersion of the topics that were searched.
	Version int64
	// Wall is the time of the search, in Unix milliseconds.
	Wall int64
	// denied lists the topics that were omitted because the client may not describe them. It isn't persisted.
	denied []string
}

// Match resolves RE2 regular expressions to the topics whose entire name matches (rule NGRP-19 in kafka-rules.md). As
// in Kafka, the result includes only the topics that the requesting client is authorized to describe (all topics if
// canDescribe is nil). The result then applies to all members with the same expression.
//
// requested is the expression in the client's own request, or nil. Match returns an error only if that expression is
// invalid. Any other invalid expression matches no topics. A group can have such an expression if it was accepted by a
// broker with a different regular expression syntax or different limits.
func Match(patterns []string, requested *string, topics modern.Topics, canDescribe func(topic string) bool,
	wall int64) (map[string]*Matches, error) {
	// Read the version before the topics, so that a concurrent topic change causes the expressions to be matched again.
	version := int64(topics.TopicsVersion())
	names := topics.TopicNames()
	matches := make(map[string]*Matches, len(patterns))
	for _, p := range patterns {
		m := &Matches{Topics: []string{}, Version: version, Wall: wall}
		matches[p] = m
		re, err := compile(p)
		if err != nil {
			if requested != nil && p == *requested {
				return nil, fmt.Errorf("SubscribedTopicRegex %q: %w", p, err)
			}
			continue
		}
		for _, name := range names {
			switch {
			case !matchesWhole(re, name):
			case canDescribe == nil || canDescribe(name):
				m.Topics = append(m.Topics, name)
			default:
				m.denied = append(m.denied, name)
			}
		}
	}
	return matches, nil
}

// Matching returns the names that a regular expression matches. An invalid expression matches none.
func Matching(pattern string, names []string) []string {
	re, err := compile(pattern)
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !matchesWhole(re, name) })
}

func matchesWhole(re *regexp.Regexp, name string) bool {
	at := re.FindStringIndex(name)
	return at != nil && at[0] == 0 && at[1] == len(name)
}

// noteDenied adds what the records of newly resolved expressions omit, once those records are replayed.
func (g *Group) noteDenied(matched map[string]*Matches) {
	if len(matched) == 0 {
		return
	}
	for pattern, m := range matched {
		if stored := g.subs.matches[pattern]; stored != nil {
			stored.denied = m.denied
		}
	}
	g.ReportSubscription(modern.SubscriptionSeen)
}

func compile(pattern string) (*regexp.Regexp, error) {
	parsed, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return nil, err
	}
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil {
		return nil, err
	}
	if len(program.Inst) > maxPatternInstructions {
		return nil, fmt.Errorf("the expression is too complex: it compiles to %d regex instructions, and the limit is %d. "+
			"Use a shorter expression, or subscribe to topics by name", len(program.Inst), maxPatternInstructions)
	}
	re, err := regexp.Compile(pattern)
	if err != nil {
		return nil, err
	}
	re.Longest() // prefer a match of the entire name
	return re, nil
}

// unresolvedPatterns returns the regular expressions that must be resolved before responding to a heartbeat with this
// subscription. A new expression is resolved immediately. The group's existing expressions are resolved again after
// topics were created or deleted, and every group.consumer.regex.refresh.interval.ms.
func (g *Group) unresolvedPatterns(out *coord.Output, sub *subscription) []string {
	var patterns []string
	if sub.pattern != "" && g.subs.matches[sub.pattern] == nil {
		patterns = append(patterns, sub.pattern)
	}

	version := int64(g.Host.Topics.TopicsVersion())
	upToDate := g.matchedVersion == version && out.Wall < g.matchedUntil
	throttled := out.Real < g.nextMatchAt
	if len(g.subs.patterns) == 0 || upToDate || throttled {
		return patterns
	}

	interval := g.Settings().Long(config.Broker, "group.consumer.regex.refresh.interval.ms")
	validUntil := out.Wall + interval
	for pattern := range g.subs.patterns {
		matches := g.subs.matches[pattern]
		if matches == nil || matches.Version != version || out.Wall-matches.Wall >= interval {
			patterns = append(patterns, pattern)
			continue
		}
		validUntil = min(validUntil, matches.Wall+interval)
	}
	if len(patterns) == 0 {
		g.matchedVersion, g.matchedUntil = version, validUntil
		return nil
	}

	g.nextMatchAt = out.Real + matchIntervalMillis
	slices.Sort(patterns)
	return slices.Compact(patterns)
}
