package handlers

import (
	"maps"
	"slices"
	"strconv"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/logger"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxDescribedConfigs is the maximum number of configs in one response. Without this limit, a small request could
// produce a huge response by listing the same resource many times.
const maxDescribedConfigs = 400_000

// DescribeConfigs (key 32) returns the effective configs of a resource, with their sources. A resource is a topic, this
// broker, the cluster-wide broker defaults, a group, a client metrics subscription or this broker's loggers. If the
// request lists no keys, all configs are returned. Unknown keys are omitted.
//
//	v1  sources and synonyms   v3  types and documentation
func (h *Handlers) describeConfigs(r *wire.Request) {
	req := r.Body.(*kmsg.DescribeConfigsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
	unknown := slices.ContainsFunc(req.Resources,
		func(res kmsg.DescribeConfigsRequestResource) bool {
			return !describable(int8(res.ResourceType)) || !metadata.HasResourceType(h.release(r), int8(res.ResourceType))
		})
	d := configDescription{h: h, img: h.Metadata.Image(), release: h.release(r),
		synonyms: r.Version >= 1 && req.IncludeSynonyms, documentation: r.Version >= 3 && req.IncludeDocumentation}
	described := 0
	for _, res := range req.Resources {
		row := kmsg.NewDescribeConfigsResponseResource()
		row.ResourceType, row.ResourceName, row.ErrorMessage = res.ResourceType, res.ResourceName, text("")
		var err error
		rejected := h.authorizeConfigs(r, kmsg.ACLOperationDescribeConfigs, int8(res.ResourceType), res.ResourceName)
		switch {
		case unknown:
			err = &metadata.APIError{Kafka: kerr.InvalidRequest, Message: kerr.InvalidRequest.Description}
		case rejected != nil:
			err = rejected
		case described > maxDescribedConfigs:
			err = &metadata.APIError{Kafka: kerr.PolicyViolation,
				Message: "The response would contain too many configs. Describe fewer resources in each request."}
		default:
			row.Configs, err = d.resource(int8(res.ResourceType), res.ResourceName, res.ConfigNames)
			described += len(row.Configs)
		}
		if err != nil {
			code, message := h.topLevelError(err)
			row.ErrorCode, row.Configs = code, nil
			if message != nil {
				row.ErrorMessage = message
			}
		}
		resp.Resources = append(resp.Resources, row)
	}
	r.Reply(resp)
}

func describable(resourceType int8) bool {
	switch resourceType {
	case metadata.ResourceTopic, metadata.ResourceBroker, metadata.ResourceBrokerLogger, metadata.ResourceClientMetrics,
		metadata.ResourceGroup:
		return true
	}
	return false
}

// configDescription describes the configs of resources, using a single metadata image.
type configDescription struct {
	h                       *Handlers
	img                     *metadata.Image
	release                 config.KafkaVersion
	synonyms, documentation bool
}

type configRow = kmsg.DescribeConfigsResponseResourceConfig

func invalidRequest(message string) error {
	return &metadata.APIError{Kafka: kerr.InvalidRequest, Message: message}
}

func (d *configDescription) resource(kind int8, name string, wanted []string) ([]configRow, error) {
	want := newKeyFilter(wanted)
	switch kind {
	case metadata.ResourceTopic:
		return d.topic(name, want)
	case metadata.ResourceBroker:
		return d.broker(name, want)
	case metadata.ResourceGroup:
		return d.group(name, want)
	case metadata.ResourceClientMetrics:
		return d.clientMetrics(name, want)
	default:
		return d.loggers(name, want)
	}
}

// keyFilter is the set of requested keys; nil means all.
type keyFilter map[string]bool

func newKeyFilter(names []string) keyFilter {
	if len(names) == 0 {
		return nil
	}
	w := make(keyFilter, len(names))
	for _, name := range names {
		w[name] = true
	}
	return w
}

func (w keyFilter) has(name string) bool { return w == nil || w[name] }

func (d *configDescription) topic(name string, want keyFilter) ([]configRow, error) {
	if r := metadata.CheckTopicName(name); r != nil {
		return nil, r
	}
	if d.img.Topic(name) == nil {
		return nil, kerr.UnknownTopicOrPartition
	}
	layers := d.h.layers(d.img, name)
	return d.rows(layers, config.Topic, layers.Topic, want), nil
}

func (d *configDescription) group(name string, want keyFilter) ([]configRow, error) {
	if name == "" {
		return nil, invalidRequest("Group name must not be empty")
	}
	layers := d.img.GroupLayers(d.h.Static, d.h.NodeID, name)
	return d.rows(layers, config.Group, layers.Group, want), nil
}

func (d *configDescription) clientMetrics(name string, want keyFilter) ([]configRow, error) {
	if name == "" {
		return nil, invalidRequest("Client metrics subscription name must not be empty")
	}
	layers := d.h.layers(d.img, "")
	layers.Metrics = d.img.Configs(metadata.ConfigResource{Type: metadata.ResourceClientMetrics, Name: name})
	return d.rows(layers, config.ClientMetrics, layers.Metrics, want), nil
}

// rows returns the response entries for the configs of a scope (such as topic or group), sorted by name.
func (d *configDescription) rows(layers config.Layers, scope config.Scope, set map[string]string,
	want keyFilter) []configRow {
	var rows []configRow
	for _, k := range d.release.Shown(scope, set) {
		if want.has(k.Name) {
			rows = append(rows, d.row(k, layers.Resolve(k)))
		}
	}
	return rows
}

// broker describes the configs of this broker or, if name is empty, the cluster-wide defaults.
func (d *configDescription) broker(name string, want keyFilter) ([]configRow, error) {
	layers := d.h.layers(d.img, "")
	if name == "" {
		var rows []configRow
		for _, name := range layers.ClusterNames() {
			k := brokerKey(name)
			if entry, set := layers.ResolveCluster(k); set && want.has(name) {
				rows = append(rows, d.brokerRow(k, entry))
			}
		}
		return rows, nil
	}
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil {
		return nil, invalidRequest("Broker id must be an integer, but it is: " + name)
	}
	if int32(id) != d.h.NodeID {
		return nil, invalidRequest("Unexpected broker id, expected " + nodeName(d.h.NodeID) +
			" or empty string, but received " + name)
	}
	if layers.Static, err = d.defaultReplication(); err != nil {
		return nil, err
	}
	var names []string
	for _, k := range config.Keys(config.Broker) {
		names = append(names, k.Name)
	}
	names = slices.AppendSeq(names, maps.Keys(layers.Broker))
	names = slices.AppendSeq(names, maps.Keys(layers.Cluster))
	// Also list every config that was set at startup, including internal configs.
	for _, s := range d.h.Static.Settings() {
		names = append(names, s.Name)
	}
	slices.Sort(names)
	var rows []configRow
	for _, name := range slices.Compact(names) {
		if want.has(name) {
			k := brokerKey(name)
			rows = append(rows, d.brokerRow(k, layers.Resolve(k)))
		}
	}
	for _, k := range d.release.RemovedBrokerKeys() {
		if want.has(k.Name) && !slices.Contains(names, k.Name) {
			rows = append(rows, d.brokerRow(k, config.Entry{Value: &k.Default, Source: config.SourceDefault}))
		}
	}
	return rows, nil
}

// defaultReplication returns the broker's static configuration. If default.replication.factor isn't set, the result
// includes kbroker's default, which depends on the number of brokers. This is needed because Kafka's tools would
// otherwise assume 1.
func (d *configDescription) defaultReplication() (*config.Static, error) {
	const name = "default.replication.factor"
	static := d.img.WithOverrides(d.h.Static)
	n := metadata.DefaultReplicas(d.img, static)
	if static.IsSet(name) || n == static.Int(name) {
		return static, nil
	}
	return static.With(config.Setting{Name: name, Value: strconv.Itoa(n)})
}

// brokerKey returns the definition of a broker config. An unknown config is treated as sensitive, because its value may
// be a secret.
func brokerKey(name string) *config.Key {
	if k, known := config.LookupBroker(name); known {
		return k
	}
	return config.UnknownBrokerKey(name)
}

func (d *configDescription) brokerRow(k *config.Key, entry config.Entry) configRow {
	row := d.row(k, entry)
	row.ReadOnly = k.UpdateMode == config.ReadOnly
	return row
}

func (d *configDescription) row(k *config.Key, entry config.Entry) configRow {
	row := kmsg.NewDescribeConfigsResponseResourceConfig()
	row.Name, row.Value, row.Source, row.IsSensitive, row.ConfigType = k.Name, entry.Value,
		kmsg.ConfigSource(entry.Source), k.Sensitive, kmsg.ConfigType(k.Type)
	if k.Sensitive {
		row.Value = nil
	}
	if d.synonyms {
		for _, s := range entry.Synonyms {
			synonym := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
			synonym.Name, synonym.Value, synonym.Source = s.Name, s.Value, kmsg.ConfigSource(s.Source)
			row.ConfigSynonyms = append(row.ConfigSynonyms, synonym)
		}
	}
	if d.documentation {
		row.Documentation = &k.Doc
	}
	return row
}

func (d *configDescription) loggers(name string, want keyFilter) ([]configRow, error) {
	if name == "" {
		return nil, invalidRequest("Broker id must not be empty")
	}
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil {
		return nil, invalidRequest("Broker id must be an integer, but it is: " + name)
	}
	if int32(id) != d.h.NodeID {
		return nil, invalidRequest("Unexpected broker id, expected " + nodeName(d.h.NodeID) + " but received " + name)
	}
	var rows []configRow
	for _, name := range d.h.Loggers.Names() {
		if !want.has(name) {
			continue
		}
		level, _ := d.h.Loggers.Level(name)
		row := kmsg.NewDescribeConfigsResponseResourceConfig()
		row.Name, row.Value, row.Source, row.Documentation = name, text(logger.LevelName(level)),
			kmsg.ConfigSource(config.SourceDynamicBrokerLogger), text("")
		rows = append(rows, row)
	}
	return rows, nil
}
