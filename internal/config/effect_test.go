package config

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// namedWithoutEffect are settings that the broker's source names although their values don't change what it does.
var namedWithoutEffect = []string{
	// A change is validated as in Kafka.
	"background.threads", "num.io.threads", "num.network.threads", "num.replica.fetchers", "metric.reporters",
	"remote.log.manager.expiration.thread.pool.size", "remote.log.manager.follower.thread.pool.size",
	"streams.assignor.name", "streams.num.warmup.replicas", "interval.ms",
	// Java classes other than Kafka's default are rejected.
	"principal.builder.class", "ssl.engine.factory.class", "ssl.trustmanager.algorithm",
	"sasl.oauthbearer.jwt.validator.class",
	// As in Kafka, it applies only with the prefix of a listener and a mechanism.
	"sasl.jaas.config",
	// It is read from the properties of clients.
	"ssl.endpoint.identification.algorithm",
}

// composedNames are settings whose names the broker builds from a prefix and a suffix.
var composedNames = []string{
	"group.consumer.max.size", "group.share.max.size", "group.streams.max.size",
	"offsets.topic.replication.factor", "offsets.topic.segment.bytes",
	"share.coordinator.state.topic.replication.factor", "share.coordinator.state.topic.segment.bytes",
	"transaction.state.log.replication.factor", "transaction.state.log.segment.bytes",
	"controller.quota.window.num", "controller.quota.window.size.seconds",
	"kbroker.auto.create.topics.enable", "kbroker.default.replication.factor", "kbroker.num.partitions",
}

// notTheBroker are directories whose code reads other programs' settings, or is used only by tests.
var notTheBroker = []string{"bench", "compat-tests", "kbrokertest", "sdk", "packaging", "cmd", "internal/cli",
	"internal/clusterlink", "internal/backup", "internal/kafkaclient", "internal/offline", "internal/sim",
	"internal/testutil"}

// TestEffect_agrees_with_the_source compares Key.Effect with the setting names in the broker's source code.
func TestEffect_agrees_with_the_source(t *testing.T) {
	inBroker, inConfig := stringLiterals(t)
	providesDefault := map[string]bool{}
	for _, k := range slices.Concat(table(Topic), table(Group)) {
		for _, name := range k.Synonyms {
			providesDefault[name] = providesDefault[name] || k.Effect
		}
	}
	for _, k := range slices.Concat(table(Topic), table(Broker), table(Group), table(ClientMetrics)) {
		file, named := inBroker[k.Name]
		switch {
		case k.Effect && !named && !inConfig[k.Name] && !providesDefault[k.Name] && !slices.Contains(composedNames, k.Name):
			t.Errorf("%s is marked with Effect, but no code reads it", k.Name)
		case k.Effect, slices.Contains(namedWithoutEffect, k.Name):
		case named && strings.Contains(k.Name, "."): // a name without a dot is an ordinary word, too
			t.Errorf("%s reads %s: mark it with Effect, or add it to namedWithoutEffect", file, k.Name)
		case k.Scope == Broker && providesDefault[k.Name]:
			t.Errorf("%s is the default of a setting with an effect: mark it with Effect", k.Name)
		}
	}
}

// stringLiterals returns the string literals of the broker's other packages, each with a file that contains it, and
// those of this package outside its tables.
func stringLiterals(t *testing.T) (inBroker map[string]string, inConfig map[string]bool) {
	inBroker, inConfig = map[string]string{}, map[string]bool{}
	module := os.DirFS("../..")
	err := fs.WalkDir(module, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name != "." && (slices.Contains(notTheBroker, name) || entry.Name()[0] == '.'):
			return fs.SkipDir
		case path.Ext(name) != ".go", strings.HasSuffix(name, "_test.go"), strings.HasPrefix(name, "internal/config/table_"):
			return nil
		}
		source, err := fs.ReadFile(module, name)
		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile(name, -1, len(source)), source, nil, 0)
		for _, kind, quoted := s.Scan(); kind != token.EOF; _, kind, quoted = s.Scan() {
			switch literal, _ := strconv.Unquote(quoted); {
			case kind != token.STRING:
			case path.Dir(name) == "internal/config":
				inConfig[literal] = true
			default:
				inBroker[literal] = name
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return inBroker, inConfig
}
