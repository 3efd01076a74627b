package tier

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/objectstore"
)

const (
	// clustersDir has an object for each cluster in a location, named after its store ID.
	clustersDir = "clusters"
	clusterText = "The directory with this object's name holds the tiered storage of a kbroker cluster.\n"
	// topicsDir, below the store ID, has the descriptions.
	topicsDir = "topics"
	// descriptionFormat changes if an older version would misread a description.
	descriptionFormat = 1
	// maxDescriptionBytes is enough for a topic with 200,000 partitions.
	maxDescriptionBytes = 64 << 20
)

var errBadDescription = errors.New("the description of a tiered topic is corrupt")

func clusterKey(storeID string) string { return clustersDir + "/" + storeID }

// description is what the store records about a topic, so that the topic can be rebuilt without the cluster's metadata.
// It doesn't list the objects. Their names link them into a chain (chain.go), and their footers have the rest.
type description struct {
	topicState
	ClusterID string `json:"clusterId"`
	// Index is the metadata.Image.Index that is described, and Claim is the claim of the sweeper that wrote it.
	Index         uint64 `json:"index"`
	Claim         string `json:"claim"`
	WrittenMillis int64  `json:"writtenMillis"`

	id metadata.TopicID
}

// topicState is the part of a description that changes only if the topic does.
type topicState struct {
	// Tiered is false if the topic was deleted or its tiering was disabled. The other fields are then empty.
	Tiered            bool              `json:"tiered"`
	Name              string            `json:"name,omitempty"`
	ReplicationFactor int               `json:"replicationFactor,omitempty"`
	Configs           map[string]string `json:"configs,omitempty"`
	// Retention has the effective values of retentionConfigs, which may come from the brokers' defaults.
	Retention  map[string]string `json:"retention,omitempty"`
	Partitions []logState        `json:"partitions,omitempty"`
}

// logState describes a partition's metadata.RemoteLog.
type logState struct {
	Start       int64 `json:"start"`
	End         int64 `json:"end"`
	Version     int64 `json:"version"`
	LeaderEpoch int32 `json:"leaderEpoch"`
	Runs        []run `json:"runs,omitempty"`
}

// run describes the consecutive segments that have the same Origin.
type run struct {
	Segments     int                    `json:"segments"`
	FirstVersion int64                  `json:"firstVersion"`
	Last         metadata.RemoteSegment `json:"last"`
}

func retentionConfigs() []string {
	return []string{"retention.ms", "retention.bytes", "cleanup.policy"}
}

// effective returns the value of one of retentionConfigs.
func effective(l config.Layers, name string) string {
	if name == "cleanup.policy" {
		// A tiered topic may inherit compact, which has no effect on it and can't be set.
		if slices.Contains(l.List(config.Topic, name), "delete") {
			return "delete"
		}
		return ""
	}
	return strconv.FormatInt(l.Long(config.Topic, name), 10)
}

func describeTopic(t *metadata.TopicInfo, layers config.Layers) topicState {
	if !t.Partitions[0].Remote.Active() {
		return topicState{}
	}
	first := t.Partitions[0]
	s := topicState{Tiered: true, Name: t.Name, ReplicationFactor: len(first.Replicas) - len(first.Removing),
		Configs: layers.Topic, Retention: map[string]string{}}
	for _, name := range retentionConfigs() {
		s.Retention[name] = effective(layers, name)
	}
	for _, p := range t.Partitions {
		s.Partitions = append(s.Partitions, describeLog(p))
	}
	return s
}

func describeLog(p *metadata.PartitionInfo) logState {
	r := p.Remote
	if r == nil {
		r = &metadata.RemoteLog{}
	}
	s := logState{Start: r.Start, End: r.End, Version: r.Version, LeaderEpoch: p.LeaderEpoch}
	for rest := r.Segments; len(rest) > 0; {
		n := len(rest)
		if origin := rest[0].Origin; origin != "" { // the cluster's own segments are the last run
			for n = 1; n < len(rest) && rest[n].Origin == origin; {
				n++
			}
		}
		s.Runs = append(s.Runs, run{Segments: n, FirstVersion: rest[0].Version, Last: rest[n-1]})
		rest = rest[n:]
	}
	return s
}

// configsFor returns the topic's configs for a broker with the given defaults, including those of pinnedFor.
func (s *topicState) configsFor(defaults config.Layers) map[string]string {
	configs := maps.Clone(s.Configs)
	maps.Copy(configs, s.pinnedFor(defaults))
	return configs
}

// pinnedFor returns the former brokers' defaults that retain more of the topic than the given ones.
func (s *topicState) pinnedFor(defaults config.Layers) map[string]string {
	pinned := map[string]string{}
	defaults.Topic = s.Configs
	for name, value := range s.Retention {
		if retainsMore(name, value, defaults) {
			pinned[name] = value
		}
	}
	return pinned
}

// retainsMore reports whether a value of one of retentionConfigs keeps records that l would delete.
func retainsMore(name, value string, l config.Layers) bool {
	if name == "cleanup.policy" {
		return value == "" && effective(l, name) != ""
	}
	limit, err := strconv.ParseInt(value, 10, 64)
	other := l.Long(config.Topic, name)
	return err == nil && other >= 0 && (limit < 0 || limit > other)
}

// describePinned returns a message for each config of pinnedFor that is among the topic's final configs.
func (s *topicState) describePinned(defaults config.Layers, final map[string]string) (messages []string) {
	pinned := s.pinnedFor(defaults)
	for _, name := range slices.Sorted(maps.Keys(pinned)) {
		if value, ok := final[name]; ok && value == pinned[name] {
			messages = append(messages, fmt.Sprintf("%s: the former default %s=%s is now a topic config, because this "+
				"broker's default retains less. Changing the default won't affect the topic", s.Name, name, value))
		}
	}
	return messages
}

// hasEarlierConfigs reports whether the topic's configs have changed since d was written.
func (d *description) hasEarlierConfigs(img *metadata.Image) bool {
	return d.Tiered && d.Index < img.Index &&
		!maps.Equal(d.Configs, img.Configs(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: d.Name}))
}

// descriptionName returns a description's name in topicsDir. The latest one of a topic sorts last.
func descriptionName(topic metadata.TopicID, index uint64) string {
	return fmt.Sprintf("%s-%020d.json", metadata.TopicDir(topic), index)
}

func parseDescriptionName(name string) (topic metadata.TopicID, ok bool) {
	dir, rest, _ := strings.Cut(name, "-")
	topic, ok = parseTopicDir(dir)
	index, err := strconv.ParseUint(strings.TrimSuffix(rest, ".json"), 10, 64)
	return topic, ok && err == nil && descriptionName(topic, index) == name
}

func parseTopicDir(dir string) (topic metadata.TopicID, ok bool) {
	id, err := hex.DecodeString(dir)
	return topic, err == nil && copy(topic[:], id) == len(topic) && len(id) == len(topic)
}

// descriptionNames returns the sorted names of each topic's descriptions. prefix is removed from the listed names.
func descriptionNames(objects []objectstore.Object, prefix string) map[metadata.TopicID][]string {
	names := map[metadata.TopicID][]string{}
	for _, o := range objects {
		if name, below := strings.CutPrefix(o.Name, prefix); below {
			if topic, ok := parseDescriptionName(name); ok {
				names[topic] = append(names[topic], name)
			}
		}
	}
	return names
}

// envelope is the stored form of a description, and of Schemas. CRC is the CRC-32C of the bytes of Topic.
type envelope struct {
	Format int             `json:"format"`
	CRC    uint32          `json:"crc"`
	Topic  json.RawMessage `json:"topic"`
}

func checksum(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

func (d *description) encode() []byte { return seal(d) }

// seal returns a value in its envelope.
func seal(v any) []byte {
	topic, _ := json.Marshal(v) // cannot fail for numbers and strings
	b, _ := json.Marshal(envelope{Format: descriptionFormat, CRC: checksum(topic), Topic: topic})
	return append(b, '\n')
}

// unseal is the inverse of seal. It returns errCorrupt if b is no intact envelope.
func unseal(b []byte, v any, errCorrupt error) error {
	var e envelope
	if err := json.Unmarshal(b, &e); err != nil || checksum(e.Topic) != e.CRC || len(e.Topic) == 0 {
		return errCorrupt
	}
	if e.Format != descriptionFormat {
		return fmt.Errorf("the description has format %d; use a later version of kbroker", e.Format)
	}
	if json.Unmarshal(e.Topic, v) != nil {
		return errCorrupt
	}
	return nil
}

func decodeDescription(b []byte) (*description, error) {
	d := &description{}
	if err := unseal(b, d, errBadDescription); err != nil {
		return nil, err
	}
	if incomplete := len(d.Partitions) == 0 || d.Configs == nil; d.Tiered && incomplete {
		return nil, errBadDescription
	}
	return d, nil
}

// readDescription downloads the last of a topic's descriptions.
func readDescription(
	ctx context.Context, store objectstore.Store, storeID string, names []string,
) (*description, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	name := names[len(names)-1]
	key := storeID + "/" + topicsDir + "/" + name
	b, err := store.Get(ctx, key, maxDescriptionBytes)
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", key, err)
	}
	d, err := decodeDescription(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", key, err)
	}
	d.id, _ = parseDescriptionName(name)
	return d, nil
}

// keepLongerRetention changes a topic's new configs so that they retain at least as much as the current ones.
func keepLongerRetention(configs map[string]string, current config.Layers) {
	next := current
	next.Topic = configs
	for _, name := range retentionConfigs() {
		if value := effective(current, name); retainsMore(name, value, next) {
			configs[name] = value
		}
	}
}
