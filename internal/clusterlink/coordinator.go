package clusterlink

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// The parts of a link: the kinds of metadata that it copies from the source. Each part is synced separately, and has
// its own line in the status.
const (
	partTopics   = "topics"
	partSettings = "settings"
	partGroups   = "groups"
	partACLs     = "acls"
	partQuotas   = "quotas"
	partUsers    = "users"
	partSchemas  = "schemas"
)

// requiredParts returns the parts that must be ok for a link to be healthy.
func requiredParts(img *metadata.Image, l metadata.Link) []string {
	parts := []string{partTopics, partSettings}
	if l.Groups {
		parts = append(parts, partGroups)
	}
	if copiesRights(img, l) {
		parts = append(parts, partACLs, partQuotas)
	}
	if l.Properties[registryURLProperty] != "" {
		parts = append(parts, partSchemas)
	}
	return parts
}

// coordinate periodically syncs all parts of the link while this broker is the link's coordinator. Records are not a
// part: the partition leaders mirror them.
func (l *link) coordinate(ctx context.Context) {
	var due, renewedAt time.Time
	var backoff time.Duration
	for {
		changed := l.changed.Wait()
		if l.isCoordinator(l.Node.Image()) && l.runs(runSyncs) && !time.Now().Before(due) {
			renew := time.Since(renewedAt) > offsetRenewalInterval
			if l.syncAll(ctx, renew) {
				backoff, due = 0, time.Now().Add(l.interval())
				if renew {
					renewedAt = time.Now()
					l.expireCommits(ctx)
				}
			} else {
				backoff = nextBackoff(backoff)
				due = time.Now().Add(min(backoff, l.interval()))
			}
		}
		wait := time.Until(due)
		if wait <= 0 {
			wait = l.interval()
		}
		if !wake.SleepOr(ctx, wait, changed) {
			return
		}
	}
}

// syncAll syncs each part and records its result; a failing part does not stop the others. It returns false after a
// possibly transient error, so that the caller retries the sync soon.
func (l *link) syncAll(ctx context.Context, renewOffsets bool) (complete bool) {
	complete = true
	record := func(part string, differences []string, err error) {
		complete = complete && !kerr.IsRetriable(err)
		l.recordPart(ctx, part, differences, err)
	}
	before := l.state()
	topics, err := l.syncTopics(ctx)
	if err != nil {
		var changes []metadata.LinkChange
		for _, part := range requiredParts(l.Node.Image(), l.Link)[1:] {
			changes = append(changes, l.state().SkipSync(part, "the topics could not be synced"))
		}
		// UNSUPPORTED_VERSION doesn't mean that the source is unreachable. This cluster's controller returns it until all
		// brokers have confirmed that they support links.
		if !errors.Is(err, kerr.UnsupportedVersion) {
			changes = append(changes, l.state().LoseSource())
		}
		_ = l.change(ctx, changes...) // if the write fails, the next sync repeats it
		record(partTopics, nil, err)
		return false
	}
	_ = l.recordUnnoticedWave(ctx, before) // if the write fails, the next sync repeats it
	record(partSettings, topics.settingsOf(mapkeys.Sorted(topics.settings)), nil)
	record(partTopics, topics.unmatchedPatterns(), nil)
	if l.Groups {
		groups, err := l.syncGroups(ctx, l.Node.Image().MirrorTopics(l.Name), groupSyncOptions{renew: renewOffsets})
		err = cmp.Or(err, l.recordGroupStates(ctx, groups.states, err == nil))
		record(partGroups, groups.problems(), err)
	}
	if copiesRights(l.Node.Image(), l.Link) {
		record(partACLs, nil, l.syncACLs(ctx))
		record(partQuotas, nil, l.syncQuotas(ctx))
	}
	if l.importsSchemas(l.Node.Image()) {
		conflicts, err := l.syncSchemas(ctx, false)
		record(partSchemas, conflicts, err)
	} else if _, owner := l.Node.Image().MirrorState(l.SchemasTopic); owner == l.Name &&
		slices.Contains(requiredParts(l.Node.Image(), l.Link), partSchemas) {
		// There is nothing to import, because the link was mirroring the schemas topic before it got a registry URL, and
		// still does.
		record(partSchemas, nil, nil)
	}
	if l.Rights {
		l.recordPart(ctx, partUsers, nil, l.syncUsers(ctx))
	}
	l.watchLateRecords(ctx)
	return complete
}

// recordPart stores the result of syncing a part. If the result is a new problem, it is also logged.
func (l *link) recordPart(ctx context.Context, part string, differences []string, err error) {
	result := metadata.SyncOK
	if err != nil {
		result = describe(err)
	} else if len(differences) > 0 {
		result = summary(differences, "; ")
	}
	if l.state().SyncResult(part) == result || ctx.Err() != nil {
		return
	}
	if result != metadata.SyncOK && !errors.Is(err, kerr.UnsupportedVersion) {
		l.log.Warn("cluster link could not sync some metadata from the source cluster", "part", part, "reason", result)
	}
	_ = l.change(ctx, l.state().RecordSync(part, result)) // if this fails, the next sync repeats it
}

// knownUnreachable reports whether the latest sync failed to reach the source, in which case client requests don't wait
// for the source.
func (l *link) knownUnreachable() bool { return !l.Paused && l.state().IsSourceUnreachable() }

var errUnreachable = errors.New("the source is unreachable")

// awaitFirstSync waits, for a limited time, until each required part has a sync result. A mirror that starts a wave
// meanwhile adds required parts.
func (s *Service) awaitFirstSync(ctx context.Context, l metadata.Link) {
	s.awaitParts(ctx, l.Name, func(img *metadata.Image) []string { return requiredParts(img, l) })
}

// awaitParts waits, for a limited time, until each of the parts has a sync result.
func (s *Service) awaitParts(ctx context.Context, link string, parts func(*metadata.Image) []string) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_ = s.Node.AwaitImage(ctx, func(img *metadata.Image) bool { // after a timeout, the status shows the unsynced parts
		state := img.LinkState(link)
		return !state.AwaitsConfirmations(partTopics) && !slices.ContainsFunc(parts(img), state.AwaitsSync)
	})
}
