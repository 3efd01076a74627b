package security

import (
	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/auth/acl"
	"github.com/kbroker/kbroker/internal/config"
)

// NewAuthorizer returns the authorizer for the cluster's ACLs, or nil if none is configured.
func NewAuthorizer(static *config.Static, node *cluster.Node) handlers.Authorizer {
	set := static.Authorizer()
	if set == nil {
		return nil
	}
	cfg := acl.Config{OpenWithoutACL: set.OpenWithoutACL, NoHostRanges: static.KafkaVersion() < config.Kafka44}
	for _, name := range set.SuperUsers {
		// Parsing can't fail here, because package config has already validated the names.
		if p, err := auth.ParsePrincipal(name); err == nil {
			cfg.SuperUsers = append(cfg.SuperUsers, p)
		}
	}
	a := acl.New(cfg)
	node.Subscribe(a.ApplyDelta)
	return a
}
