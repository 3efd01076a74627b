package clusterlink

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/base/text"
)

// A Metadata response silently omits the topics that the link's user may not describe. Without the checks in this file,
// a link would be reported as healthy, and could be promoted, although it has never seen some of the selected topics.

const (
	// probeTopic ends the made-up topic names that are used to test permissions. If the link's user may describe such a
	// name, it can be assumed to have an ACL for all topics with the same prefix.
	probeTopic = "kbroker-follow-probe"
	// maxHiddenNamed is the maximum number of hidden topics that the status names.
	maxHiddenNamed = 10
)

// hiddenTopics describes the selected source topics that ACLs hide, or may hide, from the link's user. listed holds the
// topics that the user can see. The result is empty if none are hidden.
func (l *link) hiddenTopics(ctx context.Context, listed map[string]sourceTopic) ([]string, error) {
	stored, complete := l.storedTopics(ctx)
	img := l.Node.Image()
	unlisted := slices.DeleteFunc(stored, func(name string) bool {
		_, visible := listed[name]
		_, owner := img.MirrorState(name) // a mirror that has become hidden reports that itself
		if visible || owner == l.Name || !l.selection.has(name) || name == metadata.ClusterMetadataTopic {
			return true
		}
		return name == schemasTopic && l.importsSchemas(img)
	})

	// Ask by name, because a topic is also unlisted if it has just been created or deleted.
	hidden, err := l.deniedTopics(ctx, unlisted)
	if len(hidden) > 0 {
		return []string{"the link's user may not describe " + text.Some(hidden, maxHiddenNamed) + " at the source. " +
			"Grant it the permissions, or exclude these topics"}, err
	}
	if complete || err != nil {
		return nil, err
	}

	if denied, err := l.deniedTopics(ctx, l.selection.probes()); len(denied) == 0 {
		return nil, err
	}
	return []string{"the link's user cannot list all topics that the link selects. Grant it Describe on the cluster or " +
		"on all those topics at the source, or select topics by name"}, nil
}

// storedTopics returns the sorted names of the topics in the source's log directories. ACLs on topics don't hide any of
// them, but the user needs Describe on the cluster. complete reports whether every broker has provided its list.
func (l *link) storedTopics(ctx context.Context) (names []string, complete bool) {
	found := map[string]bool{}
	complete = true
	for _, shard := range requestSharded(ctx, l.source, kmsg.NewPtrDescribeLogDirsRequest()) {
		resp, ok := shard.Resp.(*kmsg.DescribeLogDirsResponse)
		// Before version 3, a denied request has no error code and lists no directories.
		if shard.Err != nil || !ok || resp.ErrorCode != 0 || len(resp.Dirs) == 0 {
			complete = false
			continue
		}
		for _, dir := range resp.Dirs {
			for _, t := range dir.Topics {
				found[t.Topic] = true
			}
		}
	}
	return mapkeys.Sorted(found), complete
}

// deniedTopics returns those of the names that the link's user may not describe.
func (l *link) deniedTopics(ctx context.Context, names []string) ([]string, error) {
	if len(names) == 0 {
		return nil, nil
	}
	topics, err := l.source.topics(ctx, names)
	return slices.DeleteFunc(names, func(name string) bool {
		return !errors.Is(topics[name].err, kerr.TopicAuthorizationFailed)
	}), err
}

// plainName matches a pattern that is a topic's name. A dot in it is taken to mean a dot.
var plainName = regexp.MustCompile(`^(?:[a-zA-Z0-9_.-]|\\[.-])+$`)

// namePrefix matches the leading name characters of a pattern, and the quantifier that may follow the last of them.
var namePrefix = regexp.MustCompile(`^((?:[a-zA-Z0-9_.-]|\\[.-])*)([*?+{]?)`)

// probes returns a made-up topic name for each pattern that can match topics other than the one that it names.
func (s selection) probes() (names []string) {
	if len(s.patterns) == 0 {
		return []string{probeTopic}
	}
	for _, pattern := range s.patterns {
		// Each alternative is treated as a pattern of its own. Splitting inside parentheses only adds probes.
		for alternative := range strings.SplitSeq(pattern, "|") {
			if plainName.MatchString(alternative) {
				continue
			}
			match := namePrefix.FindStringSubmatch(alternative)
			prefix := strings.ReplaceAll(match[1], `\`, "")
			if match[2] != "" && prefix != "" {
				prefix = prefix[:len(prefix)-1]
			}
			names = append(names, prefix+probeTopic)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
