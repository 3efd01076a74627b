package clusterlink

import (
	"cmp"
	"context"
	"errors"
	"net"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

const (
	// DefaultInterval is how often a link asks for new topics, settings, groups and rights.
	DefaultInterval = 30 * time.Second
	minInterval     = 100 * time.Millisecond
	// DefaultWait is how long a promotion may take. Java's producers keep their records for two minutes.
	DefaultWait = 100 * time.Second
	maxWait     = time.Hour
	// DefaultQuiet is how long nobody may have written at the source. With forwarding, the writers are expected here.
	DefaultQuiet, forwardingQuiet = 10 * time.Second, time.Second

	maxNameLength = 64
	maxPatterns   = 1000
	minRate       = 1 << 10
)

// Start is what a new link is to do. Times and sizes are texts, such as 90m, 7d and 50MiB.
type Start struct {
	// From are the source's first addresses, Properties those of a Java client for it.
	From       []string          `json:"from"`
	Properties map[string]string `json:"properties,omitempty"`
	// Topics and Exclude are regular expressions for whole names.
	Topics  []string `json:"topics,omitempty"`
	Exclude []string `json:"exclude,omitempty"`
	// Since is how old the first records may be.
	Since string `json:"since,omitempty"`
	// Rate is the most bytes a second.
	Rate     string `json:"rate,omitempty"`
	Interval string `json:"interval,omitempty"`
	NoGroups bool   `json:"noGroups,omitempty"`
	NoRights bool   `json:"noRights,omitempty"`
	Writable bool   `json:"writable,omitempty"`
	Forward  bool   `json:"forward,omitempty"`
}

func invalid(format string, args ...any) error {
	return metadata.Refuse(kerr.InvalidRequest, format, args...)
}

// duration reads a time, which is fallback if the text is empty.
func duration(name, text string, fallback, least, most time.Duration) (time.Duration, error) {
	if text == "" {
		return fallback, nil
	}
	d, err := config.ParseDuration(text)
	if err != nil || d < least || d > most {
		return 0, invalid("%s: %q is not allowed (allowed: a time such as 30s, 2h or 7d, from %v on)", name, text, least)
	}
	return d, nil
}

// link checks what was asked for.
func (a Start) link(name string, now time.Time) (l metadata.Link, err error) {
	l = metadata.Link{Name: name, Groups: !a.NoGroups, Rights: !a.NoRights, Writable: a.Writable, Forward: a.Forward}
	l.Topics, l.Exclude = append(l.Topics, a.Topics...), append(l.Exclude, a.Exclude...)
	if len(a.Properties) > 0 {
		l.Properties = a.Properties
	}
	switch {
	case len(name) > maxNameLength || metadata.CheckTopicName(name) != nil:
		return l, invalid("%q can't be a link's name (allowed: up to %d letters, digits, ., _ and -)", name, maxNameLength)
	case a.Writable && a.Forward:
		return l, invalid("a write either goes on to the source (forward) or ends the following (writable)")
	case len(a.Topics)+len(a.Exclude) > maxPatterns:
		return l, invalid("there are more than %d patterns", maxPatterns)
	}
	from := cmp.Or(strings.Join(a.From, ","), a.Properties["bootstrap.servers"])
	if l.From, err = kafkaclient.Addresses(from); err != nil {
		return l, invalid("from: %v", err)
	}
	if _, err := newChoice(l); err != nil {
		return l, invalid("topics: %v", err)
	}
	since, err := duration("since", a.Since, -1, 0, time.Since(time.UnixMilli(1)))
	if err != nil {
		return l, err
	}
	if since >= 0 {
		l.SinceMillis = now.Add(-since).UnixMilli()
	}
	interval, err := duration("interval", a.Interval, DefaultInterval, minInterval, renewOffsets)
	if err != nil {
		return l, err
	}
	if l.IntervalMillis = interval.Milliseconds(); a.Rate != "" {
		if l.BytesPerSecond, err = config.ParseSize(strings.TrimSuffix(a.Rate, "/s")); err != nil ||
			l.BytesPerSecond < minRate {
			return l, invalid("rate: %q is not allowed (allowed: a size such as 50MiB, from 1KiB on)", a.Rate)
		}
	}
	return l, nil
}

// reach returns nil if a link's source answers.
func reach(ctx context.Context, l metadata.Link) error {
	s := newSource(l)
	defer s.close()
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	_, err := s.connected(ctx)
	return err
}

// Start makes a link, if its source answers. It returns once the topics exist here, or it is known why they don't.
// Starting the same link again changes nothing.
func (s *Service) Start(ctx context.Context, name string, a Start) error {
	l, err := a.link(name, time.Now())
	if err != nil {
		return err
	}
	if is, exists := s.Node.Image().Link(name); exists {
		if l.SinceMillis, l.Paused = is.SinceMillis, is.Paused; reflect.DeepEqual(is, l) {
			return nil
		}
	}
	if err := reach(ctx, l); err != nil {
		return invalid("the source can't be used: %s", inWords(err))
	}
	return s.store(ctx, l, true)
}

// Keep makes a link that the broker's own settings name, or changes it to what they say now. A source that is away is
// no reason not to start, but settings that can't work are.
func (s *Service) Keep(ctx context.Context, name string, a Start) error {
	l, err := a.link(name, time.Now())
	if err != nil {
		return err
	}
	is, exists := s.Node.Image().Link(name)
	if exists && (is.SinceMillis > 0) == (l.SinceMillis > 0) {
		l.SinceMillis = is.SinceMillis
	}
	if exists && (is.Ending || reflect.DeepEqual(is, l)) {
		return nil
	}
	var away net.Error
	if err := reach(ctx, l); err != nil && !errors.As(err, &away) {
		return invalid("the source can't be used: %s", inWords(err))
	}
	if err := s.store(ctx, l, !exists); err != nil {
		if _, meanwhile := s.Node.Image().Link(name); !meanwhile || exists { // else another broker was faster
			return err
		}
	}
	return nil
}

func (s *Service) store(ctx context.Context, l metadata.Link, isNew bool) error {
	if _, err := s.do(ctx, metadata.SetLink{Link: l, New: isNew}); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	_ = s.Node.AwaitImage(ctx, func(img *metadata.Image) bool { // the status says what has become of it
		outcome, told := img.LinkNote(l.Name, partNote+"topics")
		return told && !strings.Contains(outcome, kerr.UnsupportedVersion.Message) // brokers confirm in a moment
	})
	return nil
}

// errNoLink says that there is no link of that name.
var errNoLink = errors.New("there is no link")

// linkNamed returns a link as the controller has it now.
func (s *Service) linkNamed(ctx context.Context, name string) (metadata.Link, error) {
	caughtUp, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_ = s.Node.CatchUp(caughtUp) // without a controller, what this broker knows has to do
	l, exists := s.Node.Image().Link(name)
	if !exists {
		return l, noLinkError{name, s.Node.Image().Links()}
	}
	return l, nil
}

type noLinkError struct {
	name  string
	links []metadata.Link
}

func (e noLinkError) Is(target error) bool { return target == errNoLink }

func (e noLinkError) Error() string {
	text := errNoLink.Error() + " " + e.name
	for i, l := range e.links {
		text += map[bool]string{true: ", only ", false: ", "}[i == 0] + l.Name
	}
	return text
}

// Pause stops a link from asking its source. Its topics can still be read.
func (s *Service) Pause(ctx context.Context, name string) error {
	l, err := s.linkNamed(ctx, name)
	if err == nil {
		l.Paused = true
		_, err = s.do(ctx, metadata.SetLink{Link: l})
	}
	return err
}

// Resume lets a link go on, and tries its stopped topics again.
func (s *Service) Resume(ctx context.Context, name string) error {
	l, err := s.linkNamed(ctx, name)
	if err != nil {
		return err
	}
	l.Paused = false
	if _, err := s.do(ctx, metadata.SetLink{Link: l}); err != nil {
		return err
	}
	_, err = s.do(ctx, metadata.MoveFollowed{Link: name, Topics: topicsIn(s.Node.Image(), name, metadata.Stopped),
		From: []metadata.FollowState{metadata.Stopped}, To: metadata.Following})
	return err
}

func topicsIn(img *metadata.Image, link string, states ...metadata.FollowState) (topics []metadata.MovedTopic) {
	for _, name := range img.FollowedTopics(link) {
		if state, _ := img.FollowState(name); slices.Contains(states, state) {
			topics = append(topics, metadata.MovedTopic{Name: name})
		}
	}
	return topics
}

// Stop ends a link without asking its source. Its topics stay as they are, and take writes.
func (s *Service) Stop(ctx context.Context, name string) error {
	l, err := s.linkNamed(ctx, name)
	if err != nil {
		return err
	}
	l.Ending = true
	if _, err := s.do(ctx, metadata.SetLink{Link: l}); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, DefaultWait)
	defer cancel()
	return s.Node.AwaitImage(ctx, func(img *metadata.Image) bool { _, exists := img.Link(name); return !exists })
}

// Promote says which topics become this cluster's own, and how.
type Promote struct {
	// Topics are names; none for all of the link's.
	Topics []string `json:"topics,omitempty"`
	// Wait is how long the promotion may take, Quiet how long nobody may have written at the source.
	Wait  string `json:"wait,omitempty"`
	Quiet string `json:"quiet,omitempty"`
	// Force takes what is here, for a source that is gone.
	Force bool `json:"force,omitempty"`
}

// errNotPromoted says that the topics are still copies.
var errNotPromoted = errors.New("nothing is promoted")

// promote makes topics this cluster's own, all or none, and returns when they take writes. The promotion goes on if ctx
// ends; asking again waits for it.
func (s *Service) promote(ctx context.Context, name string, a Promote) error {
	l, err := s.linkNamed(ctx, name)
	if err != nil {
		return err
	}
	quiet := DefaultQuiet
	if l.Forward {
		quiet = forwardingQuiet
	}
	wait, wrongWait := duration("wait", a.Wait, DefaultWait, time.Millisecond, maxWait)
	quiet, wrongQuiet := duration("quiet", a.Quiet, quiet, 0, maxWait)
	switch {
	case wrongWait != nil || wrongQuiet != nil:
		return cmp.Or(wrongWait, wrongQuiet)
	case !a.Force && wait <= quiet:
		return invalid("wait (%v) has to be longer than quiet (%v)", wait, quiet)
	case !a.Force && l.Paused:
		return invalid("the link is paused, so its copies can't reach the source's end: resume it first")
	}
	img := s.Node.Image()
	topics := slices.Compact(slices.Sorted(slices.Values(a.Topics)))
	if len(topics) == 0 {
		topics = img.FollowedTopics(name)
	}
	now := time.Now()
	move := metadata.MoveFollowed{Link: name, From: []metadata.FollowState{metadata.Following}, To: metadata.Promoting,
		Promotion: metadata.Promotion{BegunMillis: now.UnixMilli(), DeadlineMillis: now.Add(wait).UnixMilli(),
			QuietMillis: quiet.Milliseconds(), Force: a.Force}}
	if a.Force {
		move.From = append(move.From, metadata.Stopped, metadata.Promoting)
	}
	for _, topic := range topics {
		switch f, followed := img.Followed(topic); {
		case !followed || f.Link != name:
			return invalid("the link %s has no topic %s", name, topic)
		case slices.Contains(move.From, f.State):
			move.Topics = append(move.Topics, metadata.MovedTopic{Name: topic})
		case f.State == metadata.Stopped:
			return invalid("the topic %s is stopped, and only force promotes it: %s", topic, f.Reason)
		}
	}
	if _, err := s.do(ctx, move); err != nil {
		return err
	}
	return s.awaitPromoted(ctx, topics, wait)
}

func (s *Service) awaitPromoted(ctx context.Context, topics []string, wait time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, wait+2*askTime)
	defer cancel()
	var failed error
	err := s.Node.AwaitImage(ctx, func(img *metadata.Image) bool {
		failed = nil
		for _, topic := range topics {
			switch state, _ := img.FollowState(topic); state {
			case metadata.Promoting, metadata.Sealed:
				return false
			case metadata.Following, metadata.Stopped:
				f, _ := img.Followed(topic)
				failed = notPromotedError(strings.TrimPrefix(f.Reason, notPromoted))
			}
		}
		return true
	})
	if err != nil {
		return errors.New("the promotion hasn't ended, and goes on: a partition or the controller is missing here")
	}
	return failed
}

type notPromotedError string

func (e notPromotedError) Error() string        { return errNotPromoted.Error() + ": " + string(e) }
func (e notPromotedError) Is(target error) bool { return target == errNotPromoted }
