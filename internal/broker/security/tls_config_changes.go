package security

import (
	"context"
	"errors"
	"maps"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/config"
)

// tlsValidatingNode wraps the node for the handlers. Before it forwards a change of this broker's configs, it validates
// the resulting TLS keys, because the controller can't read this broker's files.
type tlsValidatingNode struct {
	*cluster.Node
	keys   *Encryption
	static *config.Static
	nodeID int32
}

// Validating returns the node as the handlers must use it, so that they don't accept unusable TLS keys.
func (e *Encryption) Validating(node *cluster.Node, cfg *config.Config) handlers.Metadata {
	return tlsValidatingNode{Node: node, keys: e, static: cfg.Static, nodeID: cfg.NodeID}
}

// Do sends an operation to the controller (handlers.Metadata).
func (n tlsValidatingNode) Do(ctx context.Context, op metadata.Operation) (any, error) {
	alter, ok := op.(metadata.AlterConfigs)
	if !ok || len(n.keys.reloaders) == 0 {
		return n.Node.Do(ctx, op)
	}
	var named []string // listeners whose key configs the request changes
	for i, r := range alter.Resources {
		isThisBroker := r.Resource.Type == metadata.ResourceBroker && r.Resource.Name == strconv.Itoa(int(n.nodeID))
		alreadyRejected := i < len(alter.LocalErrors) && alter.LocalErrors[i] != nil
		if !isThisBroker || alreadyRejected {
			continue
		}
		layers := n.Image().Layers(n.static, n.nodeID, "")
		layers.Broker = changedSettings(layers.Broker, r.Changes, alter.Incremental)
		for _, listener := range n.keys.listenersOf(r.Changes) {
			if err := n.keys.check(listener, layers); err != nil {
				rejected := make([]*metadata.APIError, len(alter.Resources))
				copy(rejected, alter.LocalErrors)
				rejected[i] = metadata.NewAPIError(kerr.InvalidRequest, "%s", n.keys.changeProblem(listener, err))
				alter.LocalErrors = rejected
				break
			}
			named = append(named, listener)
		}
	}
	result, err := n.Node.Do(ctx, alter)
	if err == nil && !alter.ValidateOnly {
		n.keys.reloadKeys(named)
	}
	return result, err
}

// check returns an error if a listener can't switch to the keys of these configs. As in Kafka, a new truststore must be
// readable even if the listener doesn't use it.
func (e *Encryption) check(listener string, layers config.Layers) error {
	if err := checkCertificateChecks(e.cfg, layers, e.listener(listener)); err != nil {
		return err
	}
	settings := e.settings(listener, layers)
	if err := e.reloaders[listener].Check(settings); err != nil {
		return err
	}
	if e.changesTruststore(listener, layers) {
		return tlskeys.CheckTruststore(settings)
	}
	return nil
}

// changedSettings returns a broker's configs after a change. APPEND and SUBTRACT operations are ignored.
func changedSettings(current map[string]string, changes []metadata.ConfigChange, incremental bool) map[string]string {
	next := map[string]string{}
	if incremental {
		maps.Copy(next, current)
	}
	for _, c := range changes {
		switch {
		case c.Value != nil && (c.Op == metadata.ConfigSet || !incremental):
			next[c.Key] = *c.Value
		case c.Op == metadata.ConfigDelete:
			delete(next, c.Key)
		}
	}
	return next
}

// listenersOf returns the TLS listeners whose key configs are among the changes.
func (e *Encryption) listenersOf(changes []metadata.ConfigChange) (listeners []string) {
	for _, l := range e.cfg.Listeners {
		for _, c := range changes {
			listener, base := config.SplitListenerName(c.Key)
			if strings.EqualFold(listener, l.Name) && isTLSSetting(base) && e.reloaders[l.Name] != nil {
				listeners = append(listeners, l.Name)
				break
			}
		}
	}
	return listeners
}

// changeProblem returns the error message that tells the client why the new configs are unusable.
func (e *Encryption) changeProblem(listener string, err error) string {
	if at := (*tlskeys.SettingError)(nil); errors.As(err, &at) {
		return config.ListenerName(listener, at.Setting) + ": " + at.Err.Error()
	}
	return err.Error()
}

// reloadKeys reloads the keys of the listeners whose configs were altered. As in Kafka, setting a config to its current
// value signals that the file has changed.
func (e *Encryption) reloadKeys(listeners []string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, listener := range listeners {
		if err := e.reloaders[listener].Replace(e.settings(listener, e.layers)); err != nil {
			e.log.Warn("the new TLS certificate or key is invalid; keeping the current "+
				"one", "listener", listener, "error", err)
		}
	}
}
