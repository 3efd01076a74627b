package handlers

import (
	"log/slog"
	"strconv"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/logger"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// IncrementalAlterConfigs (key 44, KIP-339) changes only the configs that the request lists, with the operations SET,
// DELETE, APPEND and SUBTRACT. v1 is flexible.
func (h *Handlers) incrementalAlterConfigs(r *wire.Request) {
	req := r.Body.(*kmsg.IncrementalAlterConfigsRequest)
	resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
	op := metadata.AlterConfigs{Incremental: true, ValidateOnly: req.ValidateOnly, NodeID: h.NodeID}
	loggers := map[string]int{}
	for _, res := range req.Resources {
		if int8(res.ResourceType) == metadata.ResourceBrokerLogger {
			loggers[res.ResourceName]++
			continue
		}
		a := metadata.ConfigAlteration{Resource: metadata.ConfigResource{Type: int8(res.ResourceType),
			Name: res.ResourceName}}
		for _, c := range res.Configs {
			a.Changes = append(a.Changes, metadata.ConfigChange{Key: c.Name, Op: metadata.ConfigOp(c.Op), Value: c.Value})
		}
		op.Resources = append(op.Resources, a)
	}
	var outcomes []outcome
	if len(op.Resources) > 0 {
		outcomes = h.alter(r, op)
	}
	for _, res := range req.Resources {
		row := kmsg.NewIncrementalAlterConfigsResponseResource()
		row.ResourceType, row.ResourceName = res.ResourceType, res.ResourceName
		switch {
		case int8(res.ResourceType) != metadata.ResourceBrokerLogger:
			row.ErrorCode, row.ErrorMessage = outcomes[0].code, outcomes[0].message
			outcomes = outcomes[1:]
		case loggers[res.ResourceName] > 1:
			row.ErrorCode, row.ErrorMessage = kerr.InvalidRequest.Code, text("Each resource must appear at most once.")
		default:
			row.ErrorCode, row.ErrorMessage = codeAndMessage(h.alterLoggers(r, res, req.ValidateOnly))
		}
		resp.Resources = append(resp.Resources, row)
	}
	r.Reply(resp)
}

// alterLoggers changes the levels of this broker's loggers (KIP-412). If any of the requested changes is invalid, it
// applies none of them. The changes are not persisted, and last until the broker stops.
func (h *Handlers) alterLoggers(r *wire.Request, res kmsg.IncrementalAlterConfigsRequestResource,
	validateOnly bool) *metadata.APIError {
	rejected := func(kafka *kerr.Error, message string) *metadata.APIError {
		return &metadata.APIError{Kafka: kafka, Message: message}
	}
	seen := make(map[string]bool, len(res.Configs))
	for _, c := range res.Configs {
		if seen[c.Name] {
			return rejected(kerr.InvalidRequest, "Error due to duplicate config keys")
		}
		seen[c.Name] = true
	}
	for _, c := range res.Configs {
		if c.Value == nil && metadata.ConfigOp(c.Op) != metadata.ConfigDelete {
			return rejected(kerr.InvalidRequest, "Null value not supported for : "+c.Name)
		}
	}
	if r := h.authorizeAlterConfigs(r, metadata.ResourceBrokerLogger, res.ResourceName); r != nil {
		return r
	}
	id, err := strconv.ParseInt(res.ResourceName, 10, 32)
	if err != nil {
		return rejected(kerr.InvalidRequest, "Node id must be an integer, but it is: "+res.ResourceName)
	}
	if int32(id) != h.NodeID {
		return rejected(kerr.InvalidRequest,
			"Unexpected node id. Expected "+nodeName(h.NodeID)+", but received "+res.ResourceName)
	}
	for _, c := range res.Configs {
		if r := h.checkLogger(c); r != nil {
			return r
		}
	}
	if validateOnly {
		return nil
	}
	wasLogging := h.Log.Enabled(h.Context, slog.LevelWarn)
	for _, c := range res.Configs {
		was, _ := h.Loggers.Level(c.Name)
		if metadata.ConfigOp(c.Op) == metadata.ConfigDelete {
			h.Loggers.Unset(c.Name)
		} else if level, ok := logger.ParseLevel(*c.Value); ok {
			h.Loggers.SetLevel(c.Name, level)
		}
		level, _ := h.Loggers.Level(c.Name)
		isLogging := wasLogging || h.Log.Enabled(h.Context, slog.LevelWarn)
		if level != was && isLogging {
			h.logNewLevel(r, c.Name, level)
		}
	}
	return nil
}

// logNewLevel shows operators why the log volume has changed. It bypasses the logger's level, because the change may
// have raised that.
func (h *Handlers) logNewLevel(r *wire.Request, name string, level slog.Level) {
	line := slog.NewRecord(h.Now(), slog.LevelWarn, "log level changed by an admin request", 0)
	line.Add("name", name, "to", logger.LevelName(level))
	line.AddAttrs(actorOf(r).Attrs()...)
	_ = h.Log.Handler().Handle(h.Context, line) // slog.Logger ignores this error too
}

// checkLogger returns an error if a logger's level can't be changed as requested.
func (h *Handlers) checkLogger(c kmsg.IncrementalAlterConfigsRequestResourceConfig) *metadata.APIError {
	rejected := func(kafka *kerr.Error, message string) *metadata.APIError {
		return &metadata.APIError{Kafka: kafka, Message: message}
	}
	_, known := h.Loggers.Level(c.Name)
	switch op := metadata.ConfigOp(c.Op); {
	case op == metadata.ConfigAppend:
		return rejected(kerr.InvalidRequest, "APPEND operation is not allowed for the BROKER_LOGGER resource")
	case op == metadata.ConfigSubtract:
		return rejected(kerr.InvalidRequest, "SUBTRACT operation is not allowed for the BROKER_LOGGER resource")
	case op != metadata.ConfigSet && op != metadata.ConfigDelete:
		return rejected(kerr.InvalidRequest,
			"Unknown operation type "+strconv.Itoa(int(op))+" is not allowed for the BROKER_LOGGER resource")
	case !known:
		return rejected(kerr.InvalidConfig, "Logger "+c.Name+" does not exist!")
	case op == metadata.ConfigDelete && c.Name == logger.Root:
		return rejected(kerr.InvalidRequest, "Removing the log level of the root logger is not allowed")
	case op == metadata.ConfigDelete:
		return nil
	}
	if _, ok := logger.ParseLevel(*c.Value); !ok {
		return rejected(kerr.InvalidConfig,
			"Cannot set the log level of "+c.Name+" to "+*c.Value+" as it is not a supported log level. Valid log levels are "+
				logger.LevelNames())
	}
	return nil
}
