package clusterlink

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/base/offsetspec"
)

// A Kafka Streams application restores its state from its changelog topics, in which its group commits no offsets. If
// it started here before those are mirrored, it would combine its final input offsets with an older state.

// isChangelogOf reports whether a topic has the name of a changelog of the Streams application with this group ID.
func isChangelogOf(group, topic string) bool {
	store, hasPrefix := strings.CutPrefix(topic, group+"-")
	return hasPrefix && strings.HasSuffix(store, "-changelog")
}

// changelogEnds holds the end offsets that a group's changelogs had at the source when the group was found empty there.
// Later records don't count: the names can also match the changelogs of another application, which keeps running.
type changelogEnds map[partition]int64

// waitsFor records the source's end offsets. It returns the reason why the group has to wait, or "" if the mirrors have
// reached the recorded offsets.
func (e changelogEnds) waitsFor(source, local map[partition]listed) string {
	for tp, end := range source {
		// A lower end offset means that the source has lost records, so the mirror would never reach the recorded one.
		if recorded, known := e[tp]; end.err == nil && (!known || end.offset < recorded) {
			e[tp] = end.offset
		}
	}

	const unknown = "the end offset of a changelog is unknown: "
	for _, tp := range sortedPartitions(source) {
		end, known := e[tp]
		switch {
		case !known:
			return fmt.Sprintf(unknown+"%v at the source: %s. To start without that topic, exclude it from the link", tp,
				describe(source[tp].err))
		case local[tp].err != nil:
			return fmt.Sprintf(unknown+"%v in this cluster: %v", tp, local[tp].err)
		case local[tp].offset < end:
			return fmt.Sprintf("the mirror of the changelog %v has not reached offset %d yet", tp, end)
		}
	}
	return ""
}

// checkChangelogs returns the reason why a group that is empty at the source has to wait for its changelogs, or "".
// Only topics that still receive records can delay it.
func (l *link) checkChangelogs(ctx context.Context, group string, ends changelogEnds) (waitsFor string) {
	img := l.Node.Image()
	partitions := partitionsOf(img, slices.DeleteFunc(img.MirrorTopics(l.Name), func(topic string) bool {
		return !isChangelogOf(group, topic) || !isMirrored(img, topic)
	}))
	source := l.listSource(ctx, partitions, offsetspec.Latest)
	reason := ends.waitsFor(source, l.listLocal(ctx, partitions, offsetspec.Latest))
	if reason != "" && l.Paused {
		reason += ". The link is paused; run 'kbroker follow resume " + l.Name + "'"
	}
	return reason
}
