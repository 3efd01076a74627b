package clusterlink

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// schemasTopic is mirrored unless it is explicitly excluded, because consumers need the schemas to decode records.
const schemasTopic = "_schemas"

// selection decides which of the source's topics a link mirrors.
type selection struct {
	patterns         []string
	include, exclude []*regexp.Regexp
}

func newSelection(l metadata.Link) (s selection, err error) {
	s.patterns = l.Topics
	if s.include, err = compileAnchored(l.Topics); err != nil {
		return s, err
	}
	s.exclude, err = compileAnchored(l.Exclude)
	return s, err
}

func compileAnchored(patterns []string) (all []*regexp.Regexp, err error) {
	for _, p := range patterns {
		anchored, wrong := regexp.Compile(`^(?:` + p + `)$`)
		if _, err := regexp.Compile(p); err != nil || wrong != nil {
			return nil, fmt.Errorf("%q is not a regular expression. For example, 'orders.*' matches all topics whose "+
				"names start with orders", p)
		}
		all = append(all, anchored)
	}
	return all, nil
}

// has reports whether a topic is selected. If there are no include patterns, topics are selected by default unless
// their name starts with an underscore.
func (s selection) has(topic string) bool {
	switch {
	case s.excludes(topic):
		return false
	case topic == schemasTopic:
		return true
	case len(s.include) == 0:
		return !strings.HasPrefix(topic, "_")
	}
	return matchesAny(s.include, topic)
}

// skips reports whether a topic isn't selected only because its name starts with an underscore.
func (s selection) skips(topic string) bool {
	return len(s.include) == 0 && !s.has(topic) && !s.excludes(topic)
}

func (s selection) excludes(topic string) bool {
	return metadata.IsInternalTopic(topic) || matchesAny(s.exclude, topic)
}

func matchesAny(patterns []*regexp.Regexp, topic string) bool {
	return slices.ContainsFunc(patterns, func(p *regexp.Regexp) bool { return p.MatchString(topic) })
}

// unmatched returns the patterns that match none of the topics.
func (s selection) unmatched(topics []string) (patterns []string) {
	for i, p := range s.include {
		if !slices.ContainsFunc(topics, p.MatchString) {
			patterns = append(patterns, s.patterns[i])
		}
	}
	return patterns
}
