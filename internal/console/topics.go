package console

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
)

// groupsWait is how long the topic list waits for the first snapshot of groups. If the snapshot takes longer, the
// groups appear at the list's next refresh.
const groupsWait = 10 * time.Millisecond

// maxNameBytes is Kafka's limit for the name of a topic.
const maxNameBytes = 249

// unknown is the placeholder for an offset, size or count that a broker did not report.
const unknown = -1

// add returns a+b, or unknown if either value is unknown.
func add(a, b int64) int64 {
	if a == unknown || b == unknown {
		return unknown
	}
	return a + b
}

type topicRow struct {
	Name       string `json:"name"`
	Internal   bool   `json:"internal,omitempty"`
	Partitions int    `json:"partitions"`
	Replicas   int    `json:"replicas"`
	// Unhealthy counts the partitions whose leader is absent or reports no offsets, or with a replica out of sync.
	Unhealthy int `json:"troubled,omitempty"`
	// Records is the end offset minus the start offset, summed over all partitions. It therefore also counts transaction
	// markers and records that compaction has removed.
	Records int64 `json:"records"`
	// Bytes is the size on the leaders' disks.
	Bytes int64 `json:"bytes"`
	// Remote is nil unless the topic is tiered.
	Remote *remotePart `json:"remote,omitempty"`
	// Readers is the number of groups that consume the topic. Lag is the largest lag among them. Both are unknown
	// if none was found while some groups could not be loaded.
	Readers int   `json:"readers"`
	Lag     int64 `json:"lag"`
}

type partitionRow struct {
	Partition int32   `json:"partition"`
	Leader    int32   `json:"leader"`
	Replicas  []int32 `json:"replicas"`
	ISR       []int32 `json:"isr"`
	Start     int64   `json:"start"`
	End       int64   `json:"end"`
	Bytes     int64   `json:"bytes"`
	// Remote and LocalStart are nil unless the topic is tiered. LocalStart is the first offset on the leader's disk.
	Remote     *remotePart `json:"remote,omitempty"`
	LocalStart *int64      `json:"localStart,omitempty"`
}

// remotePart describes the data of a topic or partition in tiered storage. Some of that data may also be on the local
// disk.
type remotePart struct {
	Records int64 `json:"records"`
	Bytes   int64 `json:"bytes"`
}

// remotePartOf describes a partition's remote log. It returns nil if the partition isn't tiered.
func remotePartOf(log *metadata.RemoteLog) *remotePart {
	if !log.Active() {
		return nil
	}
	part := &remotePart{Bytes: log.Bytes}
	if !log.Empty() {
		part.Records = log.End - log.Start
	}
	return part
}

// totalBytes returns the size that the topic list shows and sorts by.
func (r topicRow) totalBytes() int64 {
	if r.Remote == nil {
		return r.Bytes
	}
	return add(r.Bytes, r.Remote.Bytes)
}

// partitionStats holds the offsets and sizes of partitions.
type partitionStats struct {
	spans map[partitionID]span
	sizes map[partitionID]int64
}

func (c *call) fetchStats(topics ...*metadata.TopicInfo) (f partitionStats) {
	ids := partitionsOf(topics...)
	var wg sync.WaitGroup
	wg.Go(func() { f.sizes = c.sizes(c.ctx, ids) })
	f.spans = c.spans(c.ctx, ids)
	wg.Wait()
	return f
}

func (f partitionStats) partition(t *metadata.TopicInfo, n int) partitionRow {
	p, id := t.Partitions[n], partitionID{t.Name, int32(n)}
	row := partitionRow{Partition: id.Partition, Leader: p.Leader, Replicas: p.Replicas, ISR: append([]int32{}, p.ISR...),
		Start: unknown, End: unknown, Bytes: unknown, Remote: remotePartOf(p.Remote)}
	if s, ok := f.spans[id]; ok {
		row.Start, row.End = s.start, s.end
	}
	if size, ok := f.sizes[id]; ok {
		row.Bytes = size
	}
	return row
}

func (c *call) summarize(t *metadata.TopicInfo, f partitionStats) topicRow {
	row := topicRow{Name: t.Name, Internal: c.internal(t.Name), Partitions: len(t.Partitions)}
	for n := range t.Partitions {
		p := f.partition(t, n)
		records := p.End - p.Start
		if p.End == unknown {
			records = unknown
		}
		row.Records, row.Bytes = add(row.Records, records), add(row.Bytes, p.Bytes)
		if p.Remote != nil {
			sum := cmp.Or(row.Remote, &remotePart{})
			row.Remote = &remotePart{sum.Records + p.Remote.Records, sum.Bytes + p.Remote.Bytes}
		}
		row.Replicas = max(row.Replicas, len(p.Replicas))
		if p.End == unknown || len(p.ISR) < len(p.Replicas) {
			row.Unhealthy++
		}
	}
	return row
}

// internal reports whether a topic is internal.
func (c *call) internal(topic string) bool {
	holdsSchemas := c.cfg.Registry != nil && topic == c.cfg.SchemaTopic
	return metadata.IsInternalTopic(topic) || holdsSchemas
}

// listTopics fetches offsets and sizes only for the topics on the requested page, unless the list is sorted by record
// count, size or lag.
func (c *call) listTopics() (any, error) {
	img := c.Image()
	names := c.findTopics(img)
	var by func(topicRow) int64
	switch c.query.Get("sort") {
	case "partitions":
		sortByPartitions(img, names)
	case "records":
		by = func(r topicRow) int64 { return r.Records }
	case "bytes":
		by = topicRow.totalBytes
	case "lag":
		by = func(r topicRow) int64 { return r.Lag }
	}
	if by == nil {
		wait, cancel := context.WithTimeout(c.ctx, groupsWait)
		defer cancel()
		return c.topicPage(img, names, c.groups.recent(wait)), nil
	}
	rows := c.topicRows(img, names, c.groups.recent(c.ctx))
	slices.SortStableFunc(rows, func(a, b topicRow) int { return cmp.Compare(by(b), by(a)) })
	return pageOf(c, rows), nil
}

// findTopics returns the names of the topics that match the search and that the caller may see.
func (c *call) findTopics(img *metadata.Image) []string {
	words, withInternal := c.search(), c.query.Get("internal") != ""
	return slices.DeleteFunc(slices.Clone(img.TopicNames()), func(name string) bool {
		hidden := !withInternal && c.internal(name)
		return hidden || !words.matches(name) || !c.canDescribe(onTopic, name)
	})
}

func sortByPartitions(img *metadata.Image, names []string) {
	topics := topicsNamed(img, names)
	slices.SortStableFunc(topics, func(a, b *metadata.TopicInfo) int { return len(b.Partitions) - len(a.Partitions) })
	for i, t := range topics {
		names[i] = t.Name
	}
}

func topicsNamed(img *metadata.Image, names []string) []*metadata.TopicInfo {
	topics := make([]*metadata.TopicInfo, len(names))
	for i, name := range names {
		topics[i] = img.Topic(name)
	}
	return topics
}

func (c *call) topicPage(img *metadata.Image, names []string, s *groupSnapshot) list[topicRow] {
	page := pageOf(c, names)
	return list[topicRow]{Rows: c.topicRows(img, page.Rows, s), Total: page.Total, Skip: page.Skip}
}

// topicRows describes topics, with their consumer groups from s.
func (c *call) topicRows(img *metadata.Image, names []string, s *groupSnapshot) []topicRow {
	topics := topicsNamed(img, names)
	f := c.fetchStats(topics...)
	rows := make([]topicRow, len(topics))
	for i, t := range topics {
		rows[i] = c.summarize(t, f)
		rows[i].Readers, rows[i].Lag = c.consumersOf(t.Name, s)
	}
	return rows
}

// consumersOf returns the number of groups that consume a topic, and their largest lag.
func (c *call) consumersOf(topic string, s *groupSnapshot) (count int, maxLag int64) {
	anyUnknown := false
	for _, g := range s.readers[topic] {
		if c.canDescribe(onGroup, g.Name) {
			lag := g.row(func(name string) bool { return name == topic }).Lag
			count++
			maxLag = max(maxLag, lag)
			anyUnknown = anyUnknown || lag == unknown
		}
	}

	switch {
	case count == 0 && len(s.problems) > 0:
		return unknown, unknown
	case anyUnknown:
		return count, unknown
	}
	return count, maxLag
}

func (c *call) showTopic() (any, error) {
	t, err := c.topic(kmsg.ACLOperationDescribe)
	if err != nil {
		return nil, err
	}
	f := c.fetchStats(t)
	rows := make([]partitionRow, len(t.Partitions))
	for n := range rows {
		rows[n] = f.partition(t, n)
	}
	if t.Partitions[0].Remote.Active() {
		for id, offset := range c.offsetsAt(c.ctx, partitionsOf(t), offsetspec.EarliestLocal) {
			rows[id.Partition].LocalStart = &offset
		}
	}
	return struct {
		topicRow
		List list[partitionRow] `json:"list"`
	}{c.summarize(t, f), pageOf(c, rows)}, nil
}

// showConsumers lists the groups that read a topic, with their lag in it.
func (c *call) showConsumers() (any, error) {
	t, err := c.topic(kmsg.ACLOperationDescribe)
	if err != nil {
		return nil, err
	}
	s := c.groups.recent(c.ctx)
	return c.groupList(s, s.readers[t.Name], func(topic string) bool { return topic == t.Name }), nil
}

func (c *call) createTopic() (any, error) {
	var in struct {
		Name                 string
		Partitions, Replicas int16 // 0 means the broker's default
		Settings             map[string]string
	}
	if err := c.body(&in); err != nil {
		return nil, err
	}
	if !c.caller.MayOnCluster(kmsg.ACLOperationCreate) {
		if err := c.authorize(kmsg.ACLOperationCreate, onTopic, in.Name); err != nil {
			return nil, err
		}
	}
	if len(in.Name) > maxNameBytes {
		return nil, invalid("a topic name can have at most %d characters", maxNameBytes)
	}
	t := kmsg.CreateTopicsRequestTopic{Topic: in.Name, NumPartitions: int32(cmp.Or(in.Partitions, -1)),
		ReplicationFactor: cmp.Or(in.Replicas, -1)}
	for name, value := range in.Settings {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	resp, err := sendRequest[*kmsg.CreateTopicsResponse](c.ctx, c.kafka, c.self, 7,
		&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{t}, TimeoutMillis: requestTimeoutMillis})
	if err != nil {
		return nil, err
	}
	created := resp.Topics[0]
	return map[string]int16{"replicas": created.ReplicationFactor}, brokerError(created.ErrorCode, created.ErrorMessage)
}

// nonInternalTopic is like topic, for changes that must not be applied to internal topics.
func (c *call) nonInternalTopic(op kmsg.ACLOperation) (*metadata.TopicInfo, error) {
	t, err := c.topic(op)
	if err == nil && c.internal(t.Name) {
		return nil, statusErrorf(http.StatusForbidden, "the console cannot modify the internal topic %s", t.Name)
	}
	return t, err
}

func (c *call) deleteTopic() (any, error) {
	t, err := c.nonInternalTopic(kmsg.ACLOperationDelete)
	if err != nil {
		return nil, err
	}
	resp, err := sendRequest[*kmsg.DeleteTopicsResponse](c.ctx, c.kafka, c.self, 5,
		&kmsg.DeleteTopicsRequest{TopicNames: []string{t.Name}, TimeoutMillis: requestTimeoutMillis})
	if err != nil {
		return nil, err
	}
	return done{}, brokerError(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}

func (c *call) addPartitions() (any, error) {
	t, err := c.nonInternalTopic(kmsg.ACLOperationAlter)
	if err != nil {
		return nil, err
	}
	var in struct{ Count int32 }
	if err := c.body(&in); err != nil {
		return nil, err
	}
	resp, err := sendRequest[*kmsg.CreatePartitionsResponse](c.ctx, c.kafka, c.self, 3, &kmsg.CreatePartitionsRequest{
		Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: t.Name, Count: in.Count}}, TimeoutMillis: requestTimeoutMillis})
	if err != nil {
		return nil, err
	}
	return done{}, brokerError(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}

// emptyTopic deletes all records of a topic.
func (c *call) emptyTopic() (any, error) {
	t, err := c.nonInternalTopic(kmsg.ACLOperationDelete)
	if err != nil {
		return nil, err
	}
	ids := partitionsOf(t)
	for _, id := range ids {
		if _, err := c.leader(id); err != nil {
			return nil, err
		}
	}
	problems := onEach(c.byLeader(ids), func(node int32, topics map[string][]int32) error {
		topic := kmsg.DeleteRecordsRequestTopic{Topic: t.Name}
		for _, n := range topics[t.Name] {
			topic.Partitions = append(topic.Partitions,
				kmsg.DeleteRecordsRequestTopicPartition{Partition: n, Offset: offsetspec.Latest})
		}
		resp, err := sendRequest[*kmsg.DeleteRecordsResponse](c.ctx, c.kafka, node, 2,
			&kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{topic}, TimeoutMillis: requestTimeoutMillis})
		if err != nil {
			return err
		}
		for _, p := range resp.Topics[0].Partitions {
			if p.ErrorCode != 0 {
				return c.deletionError(t.Name, p.ErrorCode)
			}
		}
		return nil
	})
	if len(problems) > 0 {
		return nil, statusErrorf(http.StatusConflict, "%s", strings.Join(problems, "; "))
	}
	return done{}, nil
}

// deletionError explains an error of DeleteRecords, whose response has no message.
func (c *call) deletionError(topic string, code int16) error {
	if code != kerr.PolicyViolation.Code {
		return brokerError(code, nil)
	}
	if state, link := c.Image().MirrorState(topic); state != "" && state != metadata.Promoted {
		return brokerError(code, &metadata.ReadOnlyMirrorError(topic, link).Message)
	}
	return brokerError(code, new("Records can only be deleted if the topic's cleanup.policy includes delete."))
}

type settingRow struct {
	Name  string `json:"name"`
	Value string `json:"value"`
	// Own is set if the topic overrides the default.
	Own bool   `json:"own"`
	Doc string `json:"doc"`
	// Fixed is set for an internal topic, whose configs the console doesn't change.
	Fixed bool `json:"fixed,omitempty"`
}

// rank returns the sort key of a config. A topic's overrides come first, then the most commonly used configs.
func (s settingRow) rank() int {
	if s.Own {
		return 0
	}
	switch s.Name {
	case "cleanup.policy", "max.message.bytes", "min.insync.replicas", "retention.bytes", "retention.ms":
		return 1
	}
	return 2
}

func (c *call) showSettings() (any, error) {
	t, err := c.topic(kmsg.ACLOperationDescribeConfigs)
	if err != nil {
		return nil, err
	}
	topic := kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.Name}
	resp, err := sendRequest[*kmsg.DescribeConfigsResponse](c.ctx, c.kafka, c.self, 4,
		&kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{topic}, IncludeDocumentation: true})
	if err != nil {
		return nil, err
	}
	rows, words := []settingRow{}, c.search()
	for _, s := range resp.Resources[0].Configs {
		row := settingRow{Name: s.Name, Value: orEmpty(s.Value), Doc: orEmpty(s.Documentation),
			Own: s.Source == kmsg.ConfigSourceDynamicTopicConfig, Fixed: c.internal(t.Name)}
		if words.matches(row.Name, row.Doc) {
			rows = append(rows, row)
		}
	}
	slices.SortFunc(rows, func(a, b settingRow) int { return cmp.Or(a.rank()-b.rank(), cmp.Compare(a.Name, b.Name)) })
	return rows, brokerError(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
}

func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// changeSetting sets a topic config. If the request has no value, it deletes the override, so that the default applies
// again.
func (c *call) changeSetting() (any, error) {
	t, err := c.nonInternalTopic(kmsg.ACLOperationAlterConfigs)
	if err != nil {
		return nil, err
	}
	var in struct {
		Name  string
		Value *string
	}
	if err := c.body(&in); err != nil {
		return nil, err
	}
	change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: in.Name, Value: in.Value}
	if in.Value == nil {
		change.Op = kmsg.IncrementalAlterConfigOpDelete
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic,
		ResourceName: t.Name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{change}}}
	resp, err := sendRequest[*kmsg.IncrementalAlterConfigsResponse](c.ctx, c.kafka, c.self, 1, req)
	if err != nil {
		return nil, err
	}
	return done{}, brokerError(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
}
