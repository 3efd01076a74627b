package clusterlink

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// schemasTopic comes along unless it is excluded: without it, nobody could decode the records.
const schemasTopic = "_schemas"

// choice says which of the source's topics a link copies.
type choice struct{ topics, exclude []*regexp.Regexp }

func newChoice(l metadata.Link) (c choice, err error) {
	if c.topics, err = wholeNames(l.Topics); err != nil {
		return c, err
	}
	c.exclude, err = wholeNames(l.Exclude)
	return c, err
}

func wholeNames(patterns []string) (all []*regexp.Regexp, err error) {
	for _, p := range patterns {
		if _, err := regexp.Compile(p); err != nil {
			return nil, fmt.Errorf("%q is not a regular expression (all topics that begin with orders: 'orders.*')", p)
		}
		all = append(all, regexp.MustCompile(`^(?:`+p+`)$`))
	}
	return all, nil
}

// has says whether a topic is copied. Without patterns these are all whose names don't begin with an underscore.
func (c choice) has(topic string) bool {
	matches := func(p *regexp.Regexp) bool { return p.MatchString(topic) }
	switch {
	case metadata.IsInternalTopic(topic) || slices.ContainsFunc(c.exclude, matches):
		return false
	case topic == schemasTopic:
		return true
	case len(c.topics) == 0:
		return !strings.HasPrefix(topic, "_")
	}
	return slices.ContainsFunc(c.topics, matches)
}
