// Package layers defines which packages of this module may import which. Its test checks every package; test files are
// exempt.
package layers

import (
	"fmt"
	"slices"
	"strings"
)

// A pattern is a package's path in the module, or a path followed by "/..." for it and all packages below it.
type rule struct {
	packages string   // a pattern; the longest one that matches a package applies
	imports  []string // patterns, separated by spaces; the packages of the rule itself and base are always allowed
}

// base may be imported by any package.
const base = "internal/base/..."

// The layers from the bottom up. Each includes those below it.
const (
	logs         = "internal/config/... storage/..."
	metadata     = logs + " cluster/metadata"
	node         = logs + " cluster/... internal/objectstore"
	coordinators = node + " internal/coord/... groupcoord/... internal/txncoord/... internal/share/..."
	protocol     = coordinators + " internal/auth/... internal/ingest wire/... handlers/..."
	clients      = "internal/config/... internal/auth/... internal/kafkaclient/... internal/registry/client " +
		"internal/registry/schema/... internal/registry/serde internal/registry/catalog internal/registry/protofiles"
	services = protocol + " " + clients + " internal/registry/... internal/control/... internal/httpapi/... " +
		"internal/console/... internal/clusterlink/... internal/offline/... internal/backup/... " +
		"internal/reassign/... internal/redpanda/... internal/reset/... internal/lag"
	brokers = services + " internal/broker/... internal/localcluster/... internal/testutil/memnet"
)

var rules = []rule{
	{base, nil},
	{"internal/config/...", nil},
	{"internal/awsconfig", nil},
	{"internal/objectstore/...", []string{"storage/vfs internal/awsconfig"}},

	{"storage/vfs", nil},
	{"storage/batch/...", nil},
	{"storage/manifest", []string{"storage/vfs"}},
	{"storage", []string{"storage/batch storage/manifest storage/vfs"}},
	{"storage/dirs", []string{"storage/..."}},

	{"cluster/diskbudget", nil},
	{"cluster/gossip", nil},
	{"cluster/meeting", nil},
	{"internal/zookeeper", []string{"cluster/meeting"}},
	{"cluster/peers", nil},
	{"cluster/interbroker", nil},
	{"cluster/metadata/...", []string{logs}},
	{"cluster/quorum", []string{metadata}},
	{"cluster/replica", []string{metadata, "cluster/tier/object"}},
	{"cluster/hosting", []string{metadata, "cluster/replica"}},
	{"cluster/fetcher", []string{metadata, "cluster/replica"}},
	{"cluster/replication", []string{metadata, "cluster/replica cluster/fetcher cluster/interbroker"}},
	{"cluster/tier/object", []string{metadata, "internal/objectstore"}},
	{"cluster/tier", []string{metadata, "cluster/replica cluster/tier/object internal/objectstore"}},
	{"cluster/scrub", []string{metadata}},
	{"cluster", []string{metadata, "cluster/quorum cluster/replica cluster/fetcher cluster/replication cluster/scrub",
		"cluster/diskbudget cluster/hosting cluster/tier/... internal/objectstore"}},
	{"cluster/formation", []string{metadata, "cluster cluster/quorum cluster/gossip"}},

	{"internal/coord/...", []string{node}},
	{"internal/coord/coordtest", []string{node, "internal/coord internal/testutil/scenario internal/testutil/expect"}},
	{"groupcoord/...", []string{node, "internal/coord/..."}},
	{"internal/txncoord/...", []string{node, "internal/coord/..."}},
	{"internal/share/...", []string{node, "internal/coord/..."}},

	{"internal/ingest", []string{node}},
	{"internal/auth/...", []string{"internal/config cluster/metadata"}},
	{"wire/...", []string{"internal/auth/... storage/vfs"}},
	{"handlers/...", []string{protocol}},

	{"internal/lag", []string{"storage/batch"}},
	{"internal/registry/schema/...", nil},
	{"internal/registry/catalog", []string{"internal/registry/schema"}},
	{"internal/registry/...", []string{node, "internal/ingest"}},
	{"internal/kafkaclient/...", []string{clients, "internal/awsconfig"}},
	{"internal/clusterlink/...", []string{node, clients, "internal/registry/catalog"}},
	{"internal/backup/...", []string{node, "internal/objectstore/... internal/coord/schema internal/registry/catalog"}},
	{"internal/offline/...", []string{node, "internal/coord internal/coord/schema"}},
	{"internal/reassign/...", []string{"cluster/interbroker"}},
	{"internal/reassign/balance", nil},
	{"internal/redpanda", []string{"internal/config"}},
	{"internal/redpanda/admin", []string{metadata, "internal/redpanda internal/httpapi/... internal/auth/audit"}},
	{"internal/httpapi/...", []string{node, "internal/auth/... wire internal/redpanda"}},
	{"internal/control/...", []string{coordinators, "internal/auth/... internal/ingest wire internal/registry/...",
		"internal/lag"}},
	{"internal/console/...", []string{coordinators, "internal/control/... internal/httpapi/... internal/registry/...",
		"internal/auth/audit internal/lag"}},

	{"internal/reset/...", []string{protocol, "internal/control/... internal/registry/..."}},
	{"internal/broker/...", []string{services, "internal/testutil/memnet"}},
	{"internal/localcluster/...", []string{brokers}},
	{"internal/cli/...", []string{clients, "internal/redpanda internal/control/record internal/coord/schema",
		"internal/lag"}},
	{"internal/testcontainers/...", []string{brokers, "internal/cli/..."}},
	{"cmd/kbroker/...", []string{brokers, "internal/cli/... internal/objectstore/... internal/testcontainers",
		"internal/zookeeper"}},
	{"kbrokertest", []string{brokers}},

	{"internal/sim/...", []string{protocol}},
	{"internal/sim/brokers", []string{protocol, "internal/sim/... internal/clusterlink"}},
	{"internal/testutil/configtest", []string{"internal/config internal/testutil/testkit"}},
	{"internal/testutil/...", nil},
	{"bench/...", nil},
	{"bench/kperf", []string{"compat-tests/netproxy", "internal/broker/listen"}},
	{"docs", nil},
	{"packaging/...", nil},
	{"compat-tests/...", []string{"internal/testutil/... internal/sim/history internal/objectstore/storetest", services}},
}

func matches(pattern, pkg string) bool {
	tree, recursive := strings.CutSuffix(pattern, "/...")
	return pkg == tree || recursive && strings.HasPrefix(pkg, tree+"/")
}

// Check returns an error if a package has no rule, or an import that its rule forbids. Paths are relative to the
// module.
func Check(pkg string, imports []string) error {
	var own rule
	for _, r := range rules {
		if matches(r.packages, pkg) && len(r.packages) > len(own.packages) {
			own = r
		}
	}
	if own.packages == "" {
		return fmt.Errorf("%s has no layer rule; add one to internal/testutil/layers", pkg)
	}
	allowed := append(strings.Fields(strings.Join(own.imports, " ")), own.packages, base)
	forbidden := slices.DeleteFunc(slices.Clone(imports), func(imported string) bool {
		return slices.ContainsFunc(allowed, func(pattern string) bool { return matches(pattern, imported) })
	})
	if len(forbidden) > 0 {
		return fmt.Errorf("%s must not import %s", pkg, strings.Join(forbidden, ", "))
	}
	return nil
}
