package handlers

import (
	"cmp"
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

const (
	// maxRepeatedConfigs is the maximum number of configs in one response for resources that it has described already.
	// Without this limit, a small request could produce a huge response by listing the same resource many times.
	maxRepeatedConfigs = 400_000
	// maxDescribedBytes keeps a response within the 2 GiB that a frame can have, with room for the remaining errors.
	maxDescribedBytes = 1536 << 20
)

var (
	errTooManyRepeatedConfigs = &metadata.APIError{Kafka: kerr.PolicyViolation,
		Message: "The request repeats too many resources. List each resource once."}
	errConfigsTooLarge = &metadata.APIError{Kafka: kerr.PolicyViolation,
		Message: "The response would be too large. Describe fewer resources in each request."}
)

// DescribeConfigs (key 32) returns the effective configs of a resource, with their sources. A resource is a topic, this
// broker, the cluster-wide broker defaults, a group, a client metrics subscription or this broker's loggers. If the
// request lists no keys, all configs are returned. Unknown keys are omitted.
//
//	v1  sources and synonyms   v3  types and documentation
func (h *Handlers) describeConfigs(r *wire.Request) {
	req := r.Body.(*kmsg.DescribeConfigsRequest)
	unknown := slices.ContainsFunc(req.Resources,
		func(res kmsg.DescribeConfigsRequestResource) bool {
			return !describable(int8(res.ResourceType)) || !metadata.HasResourceType(h.release(r), int8(res.ResourceType))
		})
	d := configDescription{h: h, img: h.Metadata.Image(), release: h.release(r), version: r.Version,
		synonyms: req.IncludeSynonyms, documentation: r.Version >= describeConfigsTypesSince && req.IncludeDocumentation,
		defaults: map[config.Scope]map[string][]byte{}}
	resp := newConfigsResponse(r.Version, len(req.Resources))
	described, repeatedConfigs := map[metadata.ConfigResource]bool{}, 0
	for _, res := range req.Resources {
		kind := int8(res.ResourceType)
		id := resourceID(kind, res.ResourceName)
		var configs configList
		var err error
		rejected := h.authorizeConfigs(r, kmsg.ACLOperationDescribeConfigs, kind, res.ResourceName)
		switch {
		case unknown:
			err = &metadata.APIError{Kafka: kerr.InvalidRequest, Message: kerr.InvalidRequest.Description}
		case rejected != nil:
			err = rejected
		case described[id] && repeatedConfigs > maxRepeatedConfigs:
			err = errTooManyRepeatedConfigs
		case resp.size() > maxDescribedBytes:
			err = errConfigsTooLarge
		default:
			configs, err = d.resource(kind, res.ResourceName, res.ConfigNames)
		}
		if err != nil {
			code, message := h.topLevelError(err)
			resp.add(res, code, *cmp.Or(message, text("")), configList{})
			continue
		}

		if described[id] {
			repeatedConfigs += configs.count
		}
		described[id] = true
		resp.add(res, 0, "", configs)
	}
	r.ReplyBody(resp.finish())
}

// resourceID identifies a resource within a request. A broker describes no other broker, so all ways of writing its ID,
// such as 1 and 01, name the same resource.
func resourceID(kind int8, name string) metadata.ConfigResource {
	isThisBroker := name != "" && (kind == metadata.ResourceBroker || kind == metadata.ResourceBrokerLogger)
	if isThisBroker {
		name = "self"
	}
	return metadata.ConfigResource{Type: kind, Name: name}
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
	version                 int16
	synonyms, documentation bool
	// defaults holds the encoded configs of a resource without overrides, by name, for the scopes described so far.
	defaults map[config.Scope]map[string][]byte
}

type configRow = kmsg.DescribeConfigsResponseResourceConfig

func invalidRequest(message string) error {
	return &metadata.APIError{Kafka: kerr.InvalidRequest, Message: message}
}

func (d *configDescription) resource(kind int8, name string, wanted []string) (configList, error) {
	want := newKeyFilter(wanted)
	switch kind {
	case metadata.ResourceTopic:
		return d.topic(name, want)
	case metadata.ResourceBroker:
		return d.list(d.broker(name, want))
	case metadata.ResourceGroup:
		return d.group(name, want)
	case metadata.ResourceClientMetrics:
		return d.clientMetrics(name, want)
	default:
		return d.list(d.loggers(name, want))
	}
}

func (d *configDescription) list(rows []configRow, err error) (configs configList, _ error) {
	for _, row := range rows {
		configs.add(d.version, row)
	}
	return configs, err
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

func (d *configDescription) topic(name string, want keyFilter) (configList, error) {
	if r := metadata.CheckTopicName(name); r != nil {
		return configList{}, r
	}
	if d.img.Topic(name) == nil {
		return configList{}, kerr.UnknownTopicOrPartition
	}
	layers := d.h.layers(d.img, name)
	return d.inScope(layers, config.Topic, layers.Topic, want), nil
}

func (d *configDescription) group(name string, want keyFilter) (configList, error) {
	if name == "" {
		return configList{}, invalidRequest("Group name must not be empty")
	}
	layers := d.img.GroupLayers(d.h.Static, d.h.NodeID, name)
	return d.inScope(layers, config.Group, layers.Group, want), nil
}

func (d *configDescription) clientMetrics(name string, want keyFilter) (configList, error) {
	if name == "" {
		return configList{}, invalidRequest("Client metrics subscription name must not be empty")
	}
	layers := d.h.layers(d.img, "")
	layers.Metrics = d.img.Configs(metadata.ConfigResource{Type: metadata.ResourceClientMetrics, Name: name})
	return d.inScope(layers, config.ClientMetrics, layers.Metrics, want), nil
}

// inScope returns the configs of a scope (such as topic or group), sorted by name. set holds the resource's overrides.
func (d *configDescription) inScope(layers config.Layers, scope config.Scope, set map[string]string,
	want keyFilter) (configs configList) {
	defaults := d.defaultsOf(scope)
	for _, k := range d.release.Shown(scope, set) {
		_, isSet := set[k.Name]
		switch {
		case !want.has(k.Name):
		case isSet:
			configs.add(d.version, d.row(k, layers.Resolve(k)))
		default:
			configs.addShared(defaults[k.Name])
		}
	}
	return configs
}

func (d *configDescription) defaultsOf(scope config.Scope) map[string][]byte {
	if d.defaults[scope] == nil {
		layers := d.h.layers(d.img, "")
		var rows []configRow
		for _, k := range d.release.Shown(scope, nil) {
			rows = append(rows, d.row(k, layers.Resolve(k)))
		}
		d.defaults[scope] = encodeDefaults(d.version, rows)
	}
	return d.defaults[scope]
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
