package testcontainers

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/config"
)

// brokerVariables returns the variables that configure a broker, as NAME=VALUE. It returns an error for
// a variable that would make the broker look outside this process.
func brokerVariables(entries []string) (kept []string, _ error) {
	for _, entry := range entries {
		name, value, _ := strings.Cut(entry, "=")
		if strings.TrimSpace(value) == "" {
			continue
		}
		keep, problem := classifyVariable(name, value)
		if problem != "" {
			return nil, fmt.Errorf("its variable %s %s", name, problem)
		}
		if keep {
			kept = append(kept, entry)
		}
	}
	return kept, nil
}

// propertyOf returns a variable's name as a property, with the prefix kafka. The ways to spell a property differ only
// in what separates its words.
func propertyOf(name string) string {
	return strings.Join(strings.FieldsFunc(strings.ToLower(name), func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r)
	}), ".")
}

// classifyVariable reports whether a container's broker gets a variable, or says why the container can't be served.
func classifyVariable(name, value string) (keep bool, problem string) {
	property := propertyOf(name)
	endsIn := func(suffixes ...string) bool {
		return slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.HasSuffix(property, suffix) })
	}

	switch {
	case strings.Contains(value, "java.security.auth.login.config"):
		return false, "names a file"
	case name == "RP_BOOTSTRAP_USER", name == "REDPANDA_KAFKA_ADDRESS", name == "REDPANDA_ADVERTISE_KAFKA_ADDRESS":
		return false, "isn't supported"
	case !strings.HasPrefix(name, "KAFKA_") && !strings.HasPrefix(name, "CLUSTER_ID"):
		return false, ""
	case strings.HasPrefix(name, "KAFKA_REST_"), name == "KAFKA_ZOOKEEPER_CONNECT" && value == "localhost:"+zooKeeperPort:
		return false, "" // the modules set these for other programs in the image, and the broker would warn about them

	case endsIn(".file", ".filename", ".location", ".credentials", ".endpoint.url"):
		return false, "names a file or a server"
	case strings.Contains(property, ".rsm.config."):
		return false, "configures an object store"
	case endsIn(".config.providers") || strings.Contains(value, "${"):
		return false, "uses a config provider"
	case endsIn(".log.dir", ".log.dirs"):
		return false, "" // the data is always in memory

	// A single node needs none of the quorum's settings, and reading them may look up host names.
	case endsIn(".quorum.voters", ".quorum.bootstrap.servers", ".initial.controllers"):
		if len(config.SplitList(value)) > 1 {
			return false, "lists other nodes"
		}
		return false, ""
	case endsIn(".process.roles"):
		if !strings.Contains(value, "broker") || !strings.Contains(value, "controller") {
			return false, "needs other nodes"
		}
		return false, ""
	}
	return true, ""
}

// confine checks that a broker with this configuration stays inside the process, however its settings were spelled.
// It also turns off the ways in which a test could link the broker to another one, and makes it get its JAAS file and
// its key stores from read.
func confine(cfg *config.Config, read func(name string) ([]byte, error)) error {
	layers := config.Layers{Static: cfg.Static}
	lacksKey := func(l config.Listener) bool {
		return l.Protocol.TLS() &&
			layers.OfListener(l.Name, tlskeys.KeystoreKey)+layers.OfListener(l.Name, tlskeys.KeystoreLocation) == ""
	}
	switch tier := cfg.TieredStorage.Location; {
	case !cfg.InMemory() || cfg.MetadataDir != "":
		return errors.New("its broker would store data on the host")
	case tier != "" && tier != config.MemoryDataDir:
		return errors.New("its broker would use an object store")
	case cfg.Cluster != nil:
		return errors.New("its broker would join a cluster")
	case cfg.TLS().On || slices.ContainsFunc(cfg.Listeners, lacksKey):
		return errors.New("it has a TLS listener without a key")
	}
	cfg.Follow.Control, cfg.ReadStore = false, read
	cfg.ReadHiddenJAASFile(read)
	return nil
}
