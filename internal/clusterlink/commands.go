package clusterlink

import (
	"context"
	"errors"
	"fmt"
	"net"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// maxModifyAttempts limits how often a change is retried after a conflict with a concurrent change.
const maxModifyAttempts = 5

// checkSource returns nil if a link's source is reachable, is neither this cluster nor a mirror of it, and is the
// cluster that the link's existing mirror topics came from. If the link may not contact its source, only new addresses
// are checked.
func (s *Service) checkSource(ctx context.Context, l metadata.Link) error {
	old, _ := s.Node.Image().Link(l.Name)
	sameAddresses := slices.Equal(old.From, l.From)
	if sameAddresses && !runs(s.Node.Image(), l, contactSource) {
		return nil
	}
	l.Restored = false // on this copy only, so that it may connect
	source := s.newSource(l)
	defer source.close()
	m, err := source.metadata(ctx, nil, false)
	if err != nil {
		return err
	}
	img := s.Node.Image()
	if isSelf(img, l.Name, m) {
		return errSelf
	}
	mirrors := img.LinkState(l.Name).TopicsIn(metadata.Following)
	if len(mirrors) == 0 || sameAddresses ||
		slices.ContainsFunc(mirrors, func(name string) bool {
			f, _ := img.MirrorTopic(name)
			t, listed := m.topics[name]
			return listed && !wasRecreated(f, t)
		}) {
		return checkCycle(img, l, m)
	}
	return errors.New("the cluster at this address has none of the link's topics, so it appears to be a different " +
		"cluster. Check the address, or create a separate link for that cluster")
}

func unusableSource(err error) error { return invalid("the source cannot be used: %s", describe(err)) }

// checkTokenURL returns an error if a caller may not give the link this token endpoint, or send its tokens to a new
// address. The link of --follow needs no such check, because whoever starts the broker has chosen both.
func (s *Service) checkTokenURL(l metadata.Link) error {
	if err := (kafkaclient.Settings{Properties: l.Properties}).CheckTokenURL(s.AllowedTokenURLs); err != nil {
		return invalid("%v", err)
	}
	return nil
}

// checkRegistry returns an error if the link has a schema registry URL and that registry cannot be read.
func checkRegistry(ctx context.Context, l metadata.Link) error {
	if l.Properties[registryURLProperty] == "" {
		return nil
	}
	client, closeClient, err := newRegistryClient(l.Properties)
	if err == nil {
		defer closeClient()
		_, err = client.Subjects(ctx)
	}
	if err != nil {
		return invalid("the source's schema registry cannot be used: %v. Correct --from-registry or %s, or omit both to "+
			"mirror %s", err, registryURLProperty, schemasTopic)
	}
	return nil
}

// Start creates a link if its source responds, and returns after the link's first sync. Starting an existing link with
// the same settings is a no-op.
func (s *Service) Start(ctx context.Context, name string, a Start) error {
	l, err := a.link(name, time.Now())
	if err != nil {
		return err
	}
	if old, exists := s.Node.Image().Link(name); exists {
		l.SinceMillis = old.SinceMillis
		l.Paused, l.Restored = old.Paused, old.Restored
		if reflect.DeepEqual(old, l) {
			return nil
		}
		return invalid("link %s already exists with different settings. Change it with 'kbroker follow update'", name)
	}
	if err := s.checkTokenURL(l); err != nil {
		return err
	}
	if err := s.checkSource(ctx, l); err != nil {
		return unusableSource(err)
	}
	if err := s.checkForwarding(ctx, metadata.Link{}, l); err != nil {
		return err
	}
	if err := checkRegistry(ctx, l); err != nil {
		return err
	}
	if _, err := s.do(ctx, metadata.SetLink{Link: l, New: true}); err != nil {
		return err
	}
	s.awaitFirstSync(ctx, l)
	return nil
}

// Keep creates or updates the link that the broker's --follow flags describe. An unreachable source does not prevent
// the broker from starting, but invalid settings do. A restored link stays paused.
func (s *Service) Keep(ctx context.Context, name string, a Start) error {
	l, err := a.link(name, time.Now())
	if err != nil {
		return err
	}
	old, exists := s.Node.Image().Link(name)
	if exists && (old.SinceMillis > 0) == (l.SinceMillis > 0) {
		l.SinceMillis = old.SinceMillis
	}
	if old.Restored {
		l.Paused, l.Restored = true, true
	}
	if exists && (old.Ending || reflect.DeepEqual(old, l)) {
		return nil
	}
	err = s.checkSource(ctx, l)
	_, unreachable := errors.AsType[net.Error](err)
	// The topics may remain from a link that was stopped; the status lists them.
	_, cycle := errors.AsType[*cycleError](err)
	if err != nil && !unreachable && !cycle {
		return unusableSource(err)
	}
	if _, err := s.do(ctx, metadata.SetLink{Link: l, New: !exists}); err != nil {
		// Ignore the error if another broker created the link first.
		if _, created := s.Node.Image().Link(name); !created || exists {
			return err
		}
	}
	if !l.Paused {
		s.awaitParts(ctx, name, func(*metadata.Image) []string { return []string{partTopics} })
	}
	return nil
}

// errNoLink means that there is no link with the requested name.
var errNoLink = errors.New("there is no link")

// linkNamed returns a link from the latest metadata.
func (s *Service) linkNamed(ctx context.Context, name string) (metadata.Link, error) {
	limited, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_ = s.Node.CatchUp(limited) // if this fails, the lookup uses this broker's metadata
	img := s.Node.Image()
	l, exists := img.Link(name)
	if exists {
		return l, nil
	}
	var names []string
	for _, other := range img.Links() {
		names = append(names, other.Name)
	}
	if len(names) == 0 {
		return l, fmt.Errorf("%w named %s", errNoLink, name)
	}
	return l, fmt.Errorf("%w named %s. Existing links: %s", errNoLink, name, strings.Join(names, ", "))
}

// modify changes a link, without overwriting a concurrent change. It returns the new link.
func (s *Service) modify(ctx context.Context, name string,
	change func(metadata.Link) (metadata.Link, error)) (metadata.Link, error) {
	for attempts := 1; ; attempts++ {
		old, err := s.linkNamed(ctx, name)
		if err != nil {
			return old, err
		}
		l, err := change(old)
		if img := s.Node.Image(); err == nil && copiesGroups(img, l) && !copiesGroups(img, old) {
			err = s.changeLink(ctx, name, img.LinkState(name).UncheckGroups())
		}
		if err != nil {
			return l, err
		}
		_, err = s.do(ctx, metadata.SetLink{Link: l, Previous: &old})
		if !errors.Is(err, kerr.InvalidUpdateVersion) || attempts == maxModifyAttempts {
			return l, err
		}
	}
}

// Update changes a link without affecting its mirrored data. New addresses and credentials are tested first.
func (s *Service) Update(ctx context.Context, name string, u Update) error {
	if u == (Update{}) {
		return invalid("the update changes nothing. Specify at least one setting to change")
	}
	l, err := s.modify(ctx, name, func(old metadata.Link) (metadata.Link, error) {
		l, err := u.apply(old, time.Now())
		if err != nil || reflect.DeepEqual(l, old) {
			return l, err
		}
		if len(s.Node.Image().LinkState(name).TopicsIn(metadata.Promoting, metadata.Sealed)) > 0 {
			return l, invalid("link %s cannot be updated while a promotion is in progress", name)
		}

		changesSource := u.From != nil || u.Properties != nil
		if changesSource {
			if err := s.checkTokenURL(l); err != nil {
				return l, err
			}
		}
		startsForwarding := l.Forward && !old.Forward
		if changesSource || startsForwarding {
			if err := s.checkSource(ctx, l); err != nil {
				return l, unusableSource(err)
			}
		}
		if err := s.checkForwarding(ctx, old, l); err != nil {
			return l, err
		}
		mayChangeRegistry := u.Registry != nil || u.Properties != nil
		if mayChangeRegistry && runs(s.Node.Image(), l, contactSource) {
			if err := checkRegistry(ctx, l); err != nil {
				return l, err
			}
		}

		// Clear the results of the latest sync, which don't apply to the new settings.
		return l, s.changeLink(ctx, name, s.Node.Image().LinkState(name).ForgetSyncs())
	})
	if err == nil && !l.Paused {
		s.awaitFirstSync(ctx, l)
	}
	return err
}

// Pause stops mirroring. The link's topics can still be read.
func (s *Service) Pause(ctx context.Context, name string) error {
	_, err := s.modify(ctx, name, func(l metadata.Link) (metadata.Link, error) {
		l.Paused = true
		return l, nil
	})
	return err
}

// Resume resumes a paused link and retries its stopped topics. A link without topics starts over.
func (s *Service) Resume(ctx context.Context, name string) error {
	wasRestored := false
	spec, err := s.modify(ctx, name, func(old metadata.Link) (metadata.Link, error) {
		l := old
		l.Paused, l.Restored = false, false
		wasRestored = old.Restored
		return l, s.checkForwarding(ctx, old, l)
	})
	if err != nil {
		return err
	}
	l := s.newLink(ctx, spec)
	defer l.stop()

	state := l.state()
	startsOver := !hasTopics(state)
	if startsOver {
		for _, step := range state.StartOver(schemasTopic) {
			if err := l.change(ctx, step); err != nil {
				return err
			}
		}
	}
	if err := s.retryTopics(ctx, name); err != nil {
		return err
	}
	if startsOver || wasRestored { // the results of the latest sync don't apply
		l.syncAll(ctx, false)
	}
	return nil
}

// retryTopics retries a link's stopped topics. Unverified partitions are copied again.
func (s *Service) retryTopics(ctx context.Context, name string) error {
	img := s.Node.Image()
	state := img.LinkState(name)
	if err := s.changeLink(ctx, name, state.RequestRecopies()); err != nil {
		return err
	}
	retried := slices.DeleteFunc(state.TopicsIn(metadata.Stopped), func(topic string) bool {
		f, _ := img.MirrorTopic(topic)
		return f.Reason == reasonDeselected
	})
	_, err := s.do(ctx, state.ResumeTopics(retried...))
	return err
}

// promote promotes either all requested topics or none, and returns once they are writable. The promotion continues
// even if ctx is canceled, and a repeated request waits for that promotion to finish.
func (s *Service) promote(ctx context.Context, name string, a Promote) error {
	spec, err := s.linkNamed(ctx, name)
	if err != nil {
		return err
	}
	p, err := a.promotion(spec, time.Now())
	if err != nil {
		return err
	}
	l := s.newLink(ctx, spec)
	defer l.stop()
	var differences []string
	if !a.Force && !l.knownUnreachable() {
		// Compare the clusters first, so that producers are not blocked for a promotion that is certain to fail. Errors are
		// ignored here, because the promotion itself retries the comparison.
		differences, _ = l.compare(ctx, l.requestedTopics(a, metadata.Following, metadata.Promoting), p.All, false)
	}
	for _, topic := range a.Topics {
		switch f, followed := s.Node.Image().MirrorTopic(topic); {
		case !followed || f.Link != name:
			return invalid("link %s does not mirror topic %s", name, topic)
		case f.State == metadata.Stopped && !a.Force:
			differences = append(differences, "topic "+topic+" is stopped: "+f.Reason)
		}
	}
	if err := rejectDifferences(p, differences); err != nil {
		return fmt.Errorf("%w: %w", errNotPromoted, err)
	}
	p, _ = a.promotion(spec, time.Now()) // restart the timeout, so that it excludes the comparison
	if err := l.startPromotion(ctx, a, p); err != nil {
		return err
	}
	if err := l.awaitPromoted(ctx, a, p); err != nil {
		return err
	}
	img := l.Node.Image()
	if len(img.MirrorTopics(name)) == 0 && len(differences) == 0 && !isWaveComplete(img, spec) {
		return fmt.Errorf("%w: link %s has no topics", errNotPromoted, name)
	}
	if err := l.promoteStopped(ctx, a, p, differences); err != nil {
		return err
	}
	return l.recordPromotion(ctx, p.All)
}

// requestedTopics returns the requested topics that are in one of the given states, sorted by name.
func (l *link) requestedTopics(a Promote, states ...metadata.MirrorState) []string {
	return slices.DeleteFunc(l.state().TopicsIn(states...), func(name string) bool {
		return len(a.Topics) > 0 && !slices.Contains(a.Topics, name)
	})
}

func (l *link) startPromotion(ctx context.Context, a Promote, p metadata.Promotion) (err error) {
	for range maxModifyAttempts { // a concurrent command may have changed some topics' state
		topics := l.requestedTopics(a, p.StartsFrom()...)
		p.Topics = len(topics)
		_, err = l.do(ctx, l.state().BeginPromotion(topics, p))
		if !errors.Is(err, kerr.InvalidRequest) {
			break
		}
		_ = l.Node.CatchUp(ctx) // if this fails, the next attempt fails too and reports the error
	}
	return err
}

// awaitPromoted returns nil once none of the requested topics is still being mirrored.
func (l *link) awaitPromoted(ctx context.Context, a Promote, p metadata.Promotion) error {
	topics := l.requestedTopics(a, metadata.Following, metadata.Promoting, metadata.Sealed)
	ctx, cancel := context.WithDeadline(ctx, time.UnixMilli(p.DeadlineMillis).Add(2*requestTimeout))
	defer cancel()
	if l.Node.AwaitImage(ctx, func(*metadata.Image) bool {
		return len(l.requestedTopics(a, metadata.Promoting, metadata.Sealed)) == 0
	}) != nil {
		return errors.New("timed out waiting for the promotion, which is still in progress. Check that the controller is " +
			"available, and that all partitions have a leader and running followers: 'kbroker status' names the brokers that " +
			"are down. If one is permanently lost, reassign its partitions")
	}
	img := l.Node.Image()
	for _, topic := range topics {
		if f, _ := img.MirrorTopic(topic); f.State.IsMirror() {
			return fmt.Errorf("%w: %s", errNotPromoted, strings.TrimPrefix(f.Reason, notPromoted))
		}
	}
	if added := l.requestedTopics(a, metadata.Following); len(added) > 0 {
		return metadata.NewAPIError(kerr.PolicyViolation, "topic %s appeared at the source while the other topics were "+
			"being promoted. Promote again to include it", added[0])
	}
	return nil
}

// reasonPromotedStopped is the reason that promoteStopped records. mayGetLateRecords compares stored reasons with it.
const reasonPromotedStopped = "mirroring had stopped, so the topic was promoted without comparing it with the source"

// promoteStopped promotes the requested topics whose mirroring has stopped. They cannot be compared with the source.
func (l *link) promoteStopped(ctx context.Context, a Promote, p metadata.Promotion, differences []string) error {
	stopped := l.requestedTopics(a, metadata.Stopped)
	if len(stopped) > 0 && !a.AcceptLoss {
		f, _ := l.Node.Image().MirrorTopic(stopped[0])
		return metadata.NewAPIError(kerr.PolicyViolation, "topic %s is stopped and was not promoted: %s", stopped[0],
			f.Reason)
	}

	acceptsDifferences := p.All && !a.Force && len(differences) > 0
	if acceptsDifferences || len(stopped) > 0 {
		// If topics that were still being mirrored were promoted too, their promotion has already recorded the differences.
		if l.state().Report(metadata.ReportAccepted, fmt.Sprint(p.BegunMillis)) == "" {
			if err := l.recordAccepted(ctx, p.BegunMillis, differences); err != nil {
				return err
			}
		}
	}

	if len(stopped) == 0 {
		return nil
	}
	if err := l.detach(ctx, stopped, reasonPromotedStopped); err != nil {
		return err
	}
	p.DeadlineMillis = time.Now().UnixMilli()
	return l.awaitPromoted(ctx, a, p)
}
