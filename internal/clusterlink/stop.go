package clusterlink

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// catchUpTime is how long the removal of a link waits for its mirrors to reach the source's end offsets.
const catchUpTime = 5 * time.Second

// Stop holds the arguments of a request to remove a link.
type Stop struct {
	// AcceptLoss removes the link even if selected records are only at the source, or if that can't be checked.
	AcceptLoss bool `json:"acceptLoss,omitempty"`
}

// Stopped is the response to a request to remove a link.
type Stopped struct {
	// NotCompared are the topics that had not been promoted. They may be missing records.
	NotCompared []string `json:"notCompared,omitempty"`
	// Missing describes the records that the source had when the request arrived, and that no mirror has got.
	Missing []string `json:"missing,omitempty"`
	// Late describes the late records that were not recovered.
	Late []string `json:"late,omitempty"`
	// LateProblem is the reason why the source could not be checked for late records.
	LateProblem string `json:"lateProblem,omitempty"`
	// ActiveGroups are the groups of the link's topics that still have members at the source.
	ActiveGroups []string `json:"activeGroups,omitempty"`
	// OffsetsProblem is the reason why the groups' last offsets could not be copied.
	OffsetsProblem string `json:"offsetsProblem,omitempty"`
}

// Stop removes a link. Its topics keep their records and become writable. Unless AcceptLoss is set, Stop fails if
// selected records are only at the source, or may be. A restored link isn't compared with its source. A forwarding link
// first promotes its mirrors, because writes that this cluster has acknowledged may not be mirrored yet. If the source
// is reachable, the groups' offsets are copied once more.
func (s *Service) Stop(ctx context.Context, name string, a Stop) (Stopped, error) {
	l, err := s.linkNamed(ctx, name)
	if err != nil {
		return Stopped{}, err
	}
	result := s.findLosses(ctx, l)
	if reasons := result.objections(l); len(reasons) > 0 && !a.AcceptLoss && !l.Ending {
		return Stopped{}, metadata.NewAPIError(kerr.PolicyViolation, "link %s was not removed: %s. To remove it anyway, "+
			"pass --accept-loss", name, strings.Join(reasons, ". Also, "))
	}

	active := s.Node.Image().LinkState(name).TopicsIn(metadata.Following, metadata.Promoting)
	catchesUp := l.Forward && !l.Ending && runs(s.Node.Image(), l, contactSource)
	if catchesUp && len(active) > 0 {
		err := s.promote(ctx, name, Promote{Topics: active, Quiet: "0s", Wait: requestTimeout.String(), AcceptLoss: true})
		if err != nil {
			return Stopped{}, metadata.NewAPIError(kerr.PolicyViolation,
				"link %s forwards writes, and some of them may not be mirrored yet (%s). Promote its topics first, with --force "+
					"if the source is gone", name,
				strings.TrimPrefix(reasonOf(err), errNotPromoted.Error()+": "))
		}
	}
	result.ActiveGroups, result.OffsetsProblem = s.syncLastOffsets(ctx, l)
	result.NotCompared = s.Node.Image().LinkState(name).TopicsIn(metadata.Following, metadata.Promoting, metadata.Stopped)

	_, err = s.modify(ctx, name, func(l metadata.Link) (metadata.Link, error) {
		l.Ending = true
		return l, nil
	})
	if err != nil {
		return result, err
	}
	ctx, cancel := context.WithTimeout(ctx, DefaultWait)
	defer cancel()
	return result, s.Node.AwaitImage(ctx, func(img *metadata.Image) bool {
		_, exists := img.Link(name)
		return !exists
	})
}

// objections returns the reasons why the removal of a link needs AcceptLoss.
func (s Stopped) objections(l metadata.Link) (reasons []string) {
	if len(s.Missing) > 0 {
		missing := summary(s.Missing, "; ")
		if l.Paused {
			missing += ". The link is paused; run 'kbroker follow resume " + l.Name + "'"
		}
		reasons = append(reasons, missing)
	}
	if len(s.Late) > 0 {
		reasons = append(reasons, summary(s.Late, "; ")+". Copy these records with 'kbroker follow recover'")
	}
	if s.LateProblem != "" && !l.Restored {
		reasons = append(reasons, uncheckedLateRecords+s.LateProblem)
	}
	return reasons
}

// findLosses returns what the removal of a link would leave at the source, as the fields Missing, Late and LateProblem.
func (s *Service) findLosses(ctx context.Context, spec metadata.Link) (losses Stopped) {
	l := s.newLink(ctx, spec)
	defer l.stop()
	var failure error
	if !l.Ending && !l.Restored {
		losses.Missing, failure = l.missingRecords(ctx)
		mirrors := l.state().TopicsIn(metadata.Following, metadata.Promoting)
		losses.Missing = append(losses.Missing, l.describeUnverified(mirrors, l.unverifiedProblem())...)
	}

	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	topics, err := l.lateRecords(ctx, failure)
	if err != nil {
		losses.LateProblem = describe(err)
	}
	for _, name := range mapkeys.Sorted(topics) {
		if late := topics[name].late; late != "" {
			losses.Late = append(losses.Late, "topic "+name+": "+late)
		}
	}
	return losses
}

// missingRecords describes the records of unpromoted topics that are only at the source, or may be. It also returns an
// error if the source doesn't list its topics.
func (l *link) missingRecords(ctx context.Context) (lines []string, _ error) {
	uncopied, failure := l.uncopiedTopics(ctx)
	for _, name := range mapkeys.Sorted(uncopied) {
		lines = append(lines, "topic "+name+" is not copied: "+uncopied[name])
	}

	states := []metadata.MirrorState{metadata.Stopped}
	if !l.Link.Forward { // Stop promotes the other mirrors of a forwarding link
		states = append(states, metadata.Following, metadata.Promoting)
	}
	mirrors := l.state().TopicsIn(states...)
	if len(mirrors) == 0 {
		return lines, failure
	}
	var lagging []string
	err := failure
	if err == nil {
		lagging, err = l.laggingMirrors(ctx, mirrors)
	}
	if err != nil {
		lagging = append(lagging, "the mirrors can't be compared with the source: "+describe(err))
	}
	return append(lines, lagging...), failure
}

// laggingMirrors describes the mirrors that don't reach the source's current end offsets within catchUpTime.
func (l *link) laggingMirrors(ctx context.Context, mirrors []string) ([]string, error) {
	topics, err := l.source.topics(ctx, mirrors)
	maps.DeleteFunc(topics, func(name string, t sourceTopic) bool {
		f, _ := l.Node.Image().MirrorTopic(name)
		return errors.Is(t.err, kerr.UnknownTopicOrPartition) || wasRecreated(f, t) // there is nothing more to mirror
	})
	for _, t := range topics {
		err = cmp.Or(err, t.err)
	}
	ends := l.listSource(ctx, sourcePartitions(topics), offsetspec.Latest)
	if err := cmp.Or(err, firstError(ends, "at the source")); err != nil {
		return nil, err
	}

	deadline := time.Now().Add(catchUpTime)
	for {
		lines, err := l.describeLag(ctx, topics, ends)
		caughtUp := len(lines) == 0 && err == nil
		if caughtUp || l.Paused || time.Now().After(deadline) || !wake.Sleep(ctx, moveInterval) {
			return lines, err
		}
	}
}

// describeLag describes the offsets below ends that the mirrors of the source's topics don't have.
func (l *link) describeLag(ctx context.Context, topics map[string]sourceTopic,
	ends map[partition]listed) (lines []string, _ error) {
	local := l.listLocal(ctx, partitionsOf(l.Node.Image(), mapkeys.Sorted(topics)), offsetspec.Latest)
	if err := firstError(local, "in this cluster"); err != nil {
		return nil, err
	}
	for _, name := range mapkeys.Sorted(topics) {
		reached := make([]int64, len(topics[name].leaders)) // a partition that is new at the source has reached 0
		for n := range reached {
			reached[n] = local[partition{Topic: name, Partition: int32(n)}].offset
		}
		missing := missingOffsets(name, reached, ends)
		if missing == "" {
			continue
		}
		if f, _ := l.Node.Image().MirrorTopic(name); f.State == metadata.Stopped {
			missing += ". Its mirroring has stopped: " + f.Reason
		}
		lines = append(lines, "topic "+name+" has not caught up: "+missing)
	}
	return lines, nil
}
