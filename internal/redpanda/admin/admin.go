// Package admin serves the parts of Redpanda's Admin API that health checks and setup containers use.
package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strconv"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/audit"
	"github.com/kbroker/kbroker/internal/base/httpjson"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/redpanda"
)

const (
	// maxBodyBytes is the maximum size of a request body.
	maxBodyBytes = 64 << 10
	// maxListedPartitions is the maximum length of each partition list in a health overview, as in Redpanda.
	maxListedPartitions = 128
)

// Node is the broker's view of its cluster (*cluster.Node).
type Node interface {
	Image() *metadata.Image
	Do(ctx context.Context, op metadata.Operation) (any, error)
}

// API provides the HTTP handlers. The caller is responsible for routing and authorizing requests.
type API struct {
	Static *config.Static
	// Ready returns the node, its ID and the controller's ID. node is nil unless the broker is ready.
	Ready func() (node Node, id, controller int32)
	// Log gets a line for each change.
	Log *slog.Logger
}

func respond(w http.ResponseWriter, status int, body any) {
	encoded, _ := json.Marshal(body) // these types can always be encoded
	httpjson.WriteBare(w, status, encoded)
}

func fail(w http.ResponseWriter, status int, format string, args ...any) {
	respond(w, status, map[string]any{"message": fmt.Sprintf(format, args...), "code": status})
}

// Status serves GET /v1/status/ready.
func (a *API) Status(w http.ResponseWriter, _ *http.Request) {
	if node, _, _ := a.Ready(); node == nil {
		respond(w, http.StatusServiceUnavailable, map[string]string{"status": "booting"})
		return
	}
	respond(w, http.StatusOK, map[string]string{"status": "ready"})
}

// ready returns the node, or responds with an error and returns nil.
func (a *API) ready(w http.ResponseWriter) (node Node, id, controller int32) {
	node, id, controller = a.Ready()
	if node == nil {
		fail(w, http.StatusServiceUnavailable, "The broker is not ready.")
	}
	return node, id, controller
}

// Health serves GET /v1/cluster/health_overview.
func (a *API) Health(w http.ResponseWriter, _ *http.Request) {
	if node, _, controller := a.ready(w); node != nil {
		respond(w, http.StatusOK, healthOf(node.Image(), controller))
	}
}

func healthOf(img *metadata.Image, controller int32) redpanda.Health {
	h := redpanda.Health{ControllerID: controller, UnhealthyReasons: []string{}, NodesDown: []int32{},
		Leaderless: []string{}, UnderReplicated: []string{}}
	for _, b := range img.Brokers() {
		h.AllNodes = append(h.AllNodes, b.ID)
		if b.Fenced {
			h.NodesDown = append(h.NodesDown, b.ID)
		}
	}
	for topic := range img.Topics() {
		for i, p := range topic.Partitions {
			note := func(list *[]string, count *int) {
				*count++
				if len(*list) < maxListedPartitions {
					*list = append(*list, fmt.Sprintf("kafka/%s/%d", topic.Name, i))
				}
			}
			if p.Leader < 0 {
				note(&h.Leaderless, &h.LeaderlessCount)
			} else if len(p.ISR) < len(p.Replicas)-len(p.Adding) {
				note(&h.UnderReplicated, &h.UnderReplicatedCount)
			}
		}
	}
	for reason, applies := range map[string]bool{"no_elected_controller": controller < 0,
		"nodes_down": len(h.NodesDown) > 0, "leaderless_partitions": h.LeaderlessCount > 0,
		"under_replicated_partitions": h.UnderReplicatedCount > 0} {
		if applies {
			h.UnhealthyReasons = append(h.UnhealthyReasons, reason)
		}
	}
	slices.Sort(h.UnhealthyReasons)
	h.Healthy = len(h.UnhealthyReasons) == 0
	return h
}

// GetConfig serves GET /v1/cluster_config. It returns the properties that map to a Kafka broker config.
func (a *API) GetConfig(w http.ResponseWriter, _ *http.Request) {
	node, id, _ := a.ready(w)
	if node == nil {
		return
	}
	img := node.Image()
	layers := img.Layers(img.WithOverrides(a.Static), id, "")
	values := map[string]any{}
	for _, property := range redpanda.Properties() {
		key, _ := redpanda.Setting(property)
		value := layers.Effective(config.Broker, key.Name)
		switch key.Name { // these defaults are derived from other configs
		case "log.retention.ms":
			value = layers.Effective(config.Topic, "retention.ms")
		case "log.roll.ms":
			value = layers.Effective(config.Topic, "segment.ms")
		case "default.replication.factor":
			value = strconv.Itoa(metadata.DefaultReplicas(img, layers.Static))
		}
		values[property] = redpanda.ParseValue(value)
	}
	respond(w, http.StatusOK, values)
}

// PutConfig serves PUT /v1/cluster_config. It changes all properties or none.
func (a *API) PutConfig(w http.ResponseWriter, r *http.Request) {
	var patch redpanda.ConfigPatch
	decoder := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBodyBytes))
	decoder.UseNumber()
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&patch); err != nil {
		fail(w, http.StatusBadRequest, `The body must be {"upsert": {...}, "remove": [...]}: %v`, err)
		return
	}
	changes, ignored, err := changesOf(patch)
	if err != nil {
		fail(w, http.StatusBadRequest, "%v", err)
		return
	}
	node, id, _ := a.ready(w)
	if node == nil {
		return
	}
	op := metadata.AlterConfigs{Incremental: true, NodeID: id, Resources: []metadata.ConfigAlteration{
		{Resource: metadata.ConfigResource{Type: metadata.ResourceBroker}, Changes: changes}}}
	audited := audit.Changes{Log: a.Log, By: audit.ActorIn(r.Context())}
	result, err := audited.Do(r.Context(), node, op.ValidatedLocally(node.Image(), a.Static))
	if err != nil {
		fail(w, http.StatusServiceUnavailable, "%v", err)
		return
	}
	if apiErr := result.([]*metadata.APIError)[0]; apiErr != nil {
		fail(w, http.StatusBadRequest, "%s", apiErr.Message)
		return
	}
	respond(w, http.StatusOK, redpanda.ConfigResult{Version: node.Image().Index, Ignored: ignored})
}

// changesOf translates a patch to broker config changes. ignored lists the properties that are accepted but have no
// effect.
func changesOf(patch redpanda.ConfigPatch) (changes []metadata.ConfigChange, ignored []string, err error) {
	values := map[string]any{}
	maps.Copy(values, patch.Upsert)
	for _, property := range patch.Remove {
		values[property] = nil
	}
	for _, property := range slices.Sorted(maps.Keys(values)) {
		value, set := redpanda.Format(values[property])
		if redpanda.AlwaysHolds(property, value) {
			continue
		}
		if redpanda.NeedsNoSetting(property, value) {
			ignored = append(ignored, property)
			continue
		}
		key, known := redpanda.Setting(property)
		if !known {
			return nil, nil, fmt.Errorf("kbroker doesn't support the property %q. It supports %s", property,
				text.Some(redpanda.Properties(), len(redpanda.Properties())))
		}
		if override, ok := config.Lookup(config.Broker, metadata.OverridePrefix+key.Name); ok {
			key = override
		}
		if key.UpdateMode != config.ClusterWide {
			return nil, nil, fmt.Errorf("%s can't be changed while the broker is running. Set it in "+
				"/etc/redpanda/.bootstrap.yaml or with redpanda start --set", property)
		}
		change := metadata.ConfigChange{Key: key.Name, Op: metadata.ConfigDelete}
		if set {
			change.Op, change.Value = metadata.ConfigSet, &value
		}
		changes = append(changes, change)
	}
	return changes, ignored, nil
}
