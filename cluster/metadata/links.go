package metadata

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

// Cluster links, the states of their topics, and their notes (small key-value entries, see link_notes.go) are stored as
// configs of private resource types:
//
//   - resourceLinks has a single resource. Each config key is a link's name, and its value is the link as JSON.
//   - resourceMirrorTopic has a resource for each topic, with the three keys below.
//   - resourceLinkNote has a resource LINK/NOTE for each note.
const (
	mirrorLinkKey, mirrorStateKey, mirrorDetailsKey = "link", "state", "details"
	noteKey                                         = "note"
)

var allLinks = resourceLinks.single()

var (
	linkTable = &table[Link]{kind: resourceLinks, encode: encodeJSON[Link], decode: decodeJSON[Link]}

	mirrorDetailsTable = &table[MirrorTopic]{kind: resourceMirrorTopic, holds: hasKey(mirrorDetailsKey),
		encode: encodeJSON[MirrorTopic], decode: decodeJSON[MirrorTopic]}

	mirrorStateTable = &table[MirrorState]{kind: resourceMirrorTopic, holds: hasKey(mirrorStateKey),
		encode: func(s MirrorState) string { return string(s) },
		decode: func(c storedConfig) (MirrorState, bool) {
			s := MirrorState(c.text)
			return s, s.IsMirror() || s == Sealed || s == Promoted
		}}
)

// Link is a cluster link: it describes what this cluster mirrors from another cluster, called the source.
type Link struct {
	Name string `json:"name"`
	// From lists the source cluster's bootstrap servers. Properties are Java client properties for the source, and may
	// include a password.
	From       []string          `json:"from"`
	Properties map[string]string `json:"properties,omitempty"`
	// Topics selects the topics to mirror, and Exclude the topics to skip. Both are regular expressions that must match
	// the whole topic name.
	Topics  []string `json:"topics,omitempty"`
	Exclude []string `json:"exclude,omitempty"`
	// SinceMillis is the timestamp from which records are mirrored, in Unix milliseconds; 0 mirrors all records.
	SinceMillis int64 `json:"sinceMillis,omitempty"`
	// BytesPerSecond limits the mirroring rate of the whole cluster; 0 means unlimited.
	BytesPerSecond int64 `json:"bytesPerSecond,omitempty"`
	// IntervalMillis is how often topics, configs, groups and ACLs are synced.
	IntervalMillis int64 `json:"intervalMillis"`
	// Groups enables mirroring of committed offsets. Rights enables mirroring of ACLs and quotas.
	Groups bool `json:"groups,omitempty"`
	Rights bool `json:"rights,omitempty"`
	// If Writable is set, the first local write to a topic ends its mirroring. If Forward is set, this cluster forwards
	// producers' writes to the source.
	Writable bool `json:"writable,omitempty"`
	Forward  bool `json:"forward,omitempty"`
	Paused   bool `json:"paused,omitempty"`
	// Restored is set, together with Paused, from a restore until the link is resumed. It is new in format version 17.
	// Older brokers see only Paused.
	Restored bool `json:"restored,omitempty"`
	// Ending is set if the link will be removed once all of its topics are promoted.
	Ending bool `json:"ending,omitempty"`
}

// RestoredNotice tells the operator that the link is Restored, and how to continue.
func (l Link) RestoredNotice() string {
	return fmt.Sprintf("link %[1]s was restored from a backup or snapshot, so it is paused and doesn't contact its "+
		"source. Run 'kbroker follow resume %[1]s' to continue mirroring, or 'kbroker follow stop %[1]s' to make its "+
		"topics writable without the source", l.Name)
}

// RestoredLinkRecords returns the records that pause the links when the image is restored from a backup. A running link
// would make the restored data match the source again, and could write to the source.
func (i *Image) RestoredLinkRecords() (records []Record) {
	for _, l := range i.Links() {
		records = append(records, l.restoredRecord())
	}
	return records
}

func (l Link) restoredRecord() Record {
	l.Paused, l.Restored = true, true
	return linkTable.set("", l.Name, l)
}

// WithDetachedLinks returns an image whose links are paused as restored, and have no client properties.
func (i *Image) WithDetachedLinks() (*Image, error) {
	records := i.Records()
	for _, l := range i.Links() {
		l.Properties = nil
		records = append(records, l.restoredRecord())
	}
	detached, _, err := (&Image{}).Apply(i.Index, records)
	return detached, err
}

// MirrorState is the stage that a mirror topic has reached on its way to promotion, which makes it an ordinary,
// writable topic. It is empty for topics that don't belong to a link.
type MirrorState string

const (
	// Following is the state of an active mirror topic, which accepts records only from the source.
	Following MirrorState = "following"
	// Stopped is the state of a mirror topic that receives no more records. MirrorTopic.Reason has the cause.
	Stopped MirrorState = "stopped"
	// Promoting is the state of a topic whose promotion has started, but which is still being mirrored. Producers get
	// retriable errors. If the promotion fails, the topic returns to Following.
	Promoting MirrorState = "promoting"
	// Sealed is the state of a topic that will never be mirrored again. It accepts only the transaction markers that end
	// its open transactions.
	Sealed MirrorState = "sealed"
	// Promoted is the state of a topic whose promotion is complete. It is an ordinary topic.
	Promoted MirrorState = "promoted"
)

// IsMirror reports whether the log is an exact mirror: it has only the source's offsets and leader epochs.
func (s MirrorState) IsMirror() bool { return s == Following || s == Stopped || s == Promoting }

// InPromotion reports whether a promotion is in progress.
func (s MirrorState) InPromotion() bool { return s == Promoting || s == Sealed }

// MirrorTopic is the state of a topic that belongs to a link.
type MirrorTopic struct {
	Link  string      `json:"-"`
	State MirrorState `json:"-"`
	// SourceID is the topic's ID at the source; zero if the source has no topic IDs.
	SourceID TopicID `json:"sourceId"`
	// Reason is why the topic is stopped, why a promotion failed, or what was not copied before the promotion.
	Reason string `json:"reason,omitempty"`
	// Promotion is the current or completed promotion.
	Promotion Promotion `json:"promotion,omitzero"`
	// Ends are the partitions' log end offsets at the time that the topic was sealed. SealedMillis is that time.
	Ends         []int64 `json:"ends,omitempty"`
	SealedMillis int64   `json:"sealedMillis,omitempty"`
}

// Promotion describes how mirrors become ordinary topics. Topics with the same Promotion are promoted together.
type Promotion struct {
	// BegunMillis is when the promotion was requested, in Unix milliseconds.
	BegunMillis int64 `json:"begunMillis,omitempty"`
	// DeadlineMillis is when the promotion times out, in Unix milliseconds.
	DeadlineMillis int64 `json:"deadlineMillis"`
	// QuietMillis is how long the source must go without writes before the topics are promoted.
	QuietMillis int64 `json:"quietMillis"`
	// Force promotes the topics as they are, regardless of the state of the source.
	Force bool `json:"force,omitempty"`
	// The Why field holds the reason for the promotion, if the operator did not request it.
	Why string `json:"why,omitempty"`

	// The fields below are new in format version 8. Older brokers drop them.

	// Topics is the number of topics that the promotion started with. The promotion fails if any of those topics is no
	// longer part of it.
	Topics int `json:"topics,omitempty"`
	// All is set if the promotion covers every topic that the link selects, including topics that are created at the
	// source during the promotion.
	All bool `json:"all,omitempty"`
	// AcceptLoss lets the promotion proceed even if the result differs from the source.
	AcceptLoss bool `json:"acceptLoss,omitempty"`
	// DirectQuietMillis is like QuietMillis, but doesn't count the writes that the link forwards to the source.
	DirectQuietMillis int64 `json:"directQuietMillis,omitempty"`
}

// same reports whether two values describe the same promotion, ignoring the fields that older brokers drop.
func (p Promotion) same(other Promotion) bool {
	p.Topics, p.All, p.AcceptLoss = other.Topics, other.All, other.AcceptLoss
	p.DirectQuietMillis = other.DirectQuietMillis
	return p == other
}

// HasLinks reports whether there is any link.
func (i *Image) HasLinks() bool { return len(i.Configs(allLinks)) > 0 }

// Link returns a link by its name.
func (i *Image) Link(name string) (l Link, ok bool) {
	l, ok = linkTable.get(i, "", name)
	return l.clone(), ok
}

func (l Link) clone() Link {
	l.From, l.Topics, l.Exclude = slices.Clone(l.From), slices.Clone(l.Topics), slices.Clone(l.Exclude)
	l.Properties = maps.Clone(l.Properties)
	return l
}

// Links lists the links, sorted by name.
func (i *Image) Links() (links []Link) {
	for _, l := range linkTable.in(i, "") {
		links = append(links, l.clone())
	}
	return links
}

// MirrorState returns a topic's state and its link. It allocates nothing.
func (i *Image) MirrorState(topic string) (state MirrorState, link string) {
	c := i.Configs(resourceMirrorTopic.named(topic))
	return MirrorState(c[mirrorStateKey]), c[mirrorLinkKey]
}

// MirrorTopic returns the mirroring state of a topic. ok is false if the topic doesn't belong to a link.
func (i *Image) MirrorTopic(topic string) (f MirrorTopic, ok bool) {
	f, ok = mirrorDetailsTable.get(i, topic, mirrorDetailsKey)
	f.State, f.Link = i.MirrorState(topic)
	f.Ends = slices.Clone(f.Ends)
	return f, ok
}

// MirrorTopics lists a link's topics, sorted.
func (i *Image) MirrorTopics(link string) (topics []string) {
	for name := range i.LinkState(link).topics() {
		topics = append(topics, name)
	}
	slices.Sort(topics)
	return topics
}

// MirrorTopicOf returns the topic whose mirroring state is stored in a config resource. ok is false for other
// resources.
func MirrorTopicOf(r ConfigResource) (topic string, ok bool) {
	return r.Name, r.is(resourceMirrorTopic)
}

// IsLinkResource reports whether a config resource stores a link, the state of its topics, or its notes.
func IsLinkResource(r ConfigResource) bool {
	return r.is(resourceLinks) || r.is(resourceMirrorTopic) || r.is(resourceLinkNote)
}

// checkNotMirror returns the error for a change to a mirror topic, or nil for any other topic.
func (i *Image) checkNotMirror(topic string) *APIError {
	if state, link := i.MirrorState(topic); state.IsMirror() {
		return ReadOnlyMirrorError(topic, link)
	}
	return nil
}

// ReadOnlyMirrorError returns the error for a write to a mirror. It explains how to make the topic writable.
func ReadOnlyMirrorError(topic, link string) *APIError {
	return NewAPIError(kerr.PolicyViolation, "Topic %s is a read-only mirror of cluster link %s. "+
		"To make it writable, run 'kbroker follow promote %s --topic %s'.", topic, link, link, topic)
}

func (f MirrorTopic) records(topic string) []Record {
	return []Record{ConfigRecord{resourceMirrorTopic.named(topic), mirrorLinkKey, &f.Link},
		mirrorStateTable.set(topic, mirrorStateKey, f.State), mirrorDetailsTable.set(topic, mirrorDetailsKey, f)}
}

// unlinkTopicRecords returns the records that remove a topic from its link.
func unlinkTopicRecords(img *Image, topic string) (records []Record) {
	r := resourceMirrorTopic.named(topic)
	for _, key := range mapkeys.Sorted(img.Configs(r)) {
		records = append(records, ConfigRecord{Resource: r, Key: key})
	}
	return records
}
