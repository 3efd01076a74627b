package metadata

import (
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage/dirs"
)

// brokerChange holds a broker's configs before and after an alteration. Its checks reject the same changes that Kafka's
// Reconfigurable components reject at run time, even where each value is valid by itself and would be accepted at
// startup.
type brokerChange struct{ before, after *config.Static }

// threadKeys are the thread count configs. In Kafka, a single change may at most double or halve a thread count.
// kbroker applies the same check, although it ignores most of these configs.
var threadKeys = []string{
	"background.threads", "num.io.threads", "num.network.threads", "num.recovery.threads.per.data.dir",
	"num.replica.fetchers",
	"remote.log.manager.copier.thread.pool.size", "remote.log.manager.expiration.thread.pool.size",
	"remote.log.manager.follower.thread.pool.size",
	"remote.log.reader.threads",
}

// classKeys are configs that name a Java class, each with the class that ships with Kafka.
var classKeys = []struct{ key, known string }{
	{"metric.reporters", "org.apache.kafka.common.metrics.JmxReporter"},
	{"principal.builder.class", "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"},
	{"ssl.engine.factory.class", "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"},
}

func (c brokerChange) check() *APIError {
	for _, check := range []func() *APIError{c.checkThreads, c.checkCleanerThreads, c.checkConnections, c.checkClasses,
		c.checkCordoned, c.checkTiering} {
		if r := check(); r != nil {
			return r
		}
	}
	return nil
}

// names returns a config's name and its listener-prefixed variants.
func (c brokerChange) names(key string) []string {
	names := []string{key}
	for _, endpoint := range c.after.List("listeners") {
		listener, _, _ := strings.Cut(endpoint, "://")
		names = append(names, config.ListenerName(listener, key))
	}
	return names
}

// numbers returns a numeric config's value before and after the change. A listener without its own value inherits the
// broker's.
func (c brokerChange) numbers(name string) (before, after int64) {
	number := func(s *config.Static) int64 {
		value, set := s.Get(name)
		if !set {
			_, base := config.SplitListenerName(name)
			value, _ = s.Get(base)
		}
		n, _ := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
		return n
	}
	return number(c.before), number(c.after)
}

func (c brokerChange) checkThreads() *APIError {
	for _, key := range threadKeys {
		for _, name := range c.names(key) {
			switch before, after := c.numbers(name); {
			case after < before/2:
				return NewAPIError(kerr.InvalidRequest,
					"Dynamic thread count update validation failed for %s=%d, value should be at least half the current value %d",
					key, after, before)
			case after > before*2:
				return NewAPIError(kerr.InvalidRequest,
					"Dynamic thread count update validation failed for %s=%d, value should not be greater than double the current "+
						"value %d", key, after, before)
			}
		}
	}
	return nil
}

func (c brokerChange) checkCleanerThreads() *APIError {
	switch before, after := c.numbers("log.cleaner.threads"); {
	case after == before:
	case after < 1:
		return NewAPIError(kerr.InvalidRequest, "Log cleaner threads should be at least 1")
	case after < before/2:
		return NewAPIError(kerr.InvalidRequest,
			"Log cleaner threads cannot be reduced to less than half the current value %d",
			before)
	case after > before*2:
		return NewAPIError(kerr.InvalidRequest,
			"Log cleaner threads cannot be increased to more than double the current value %d", before)
	}
	return nil
}

func (c brokerChange) checkConnections() *APIError {
	for _, key := range []string{"max.connections", "max.connection.creation.rate"} {
		for _, name := range c.names(key) {
			if before, after := c.numbers(name); after != before && after < 1 {
				return NewAPIError(kerr.InvalidRequest, "Invalid %s %d", key, after)
			}
		}
	}
	return nil
}

// checkClasses rejects configs that name a custom class, since kbroker cannot load Java classes. Kafka's built-in
// classes are accepted, because kbroker already behaves as they do.
func (c brokerChange) checkClasses() *APIError {
	for _, k := range classKeys {
		before, was := c.before.Get(k.key)
		after, set := c.after.Get(k.key)
		if !set || (was && after == before) {
			continue
		}
		classes := config.SplitList(after)
		if key, _ := config.Lookup(config.Broker, k.key); key.Type == config.TypeClass {
			classes = []string{strings.TrimSpace(after)}
		}
		for _, class := range classes {
			if class != k.known {
				return NewAPIError(kerr.InvalidRequest, "Invalid value %s for configuration %s: Class %s could not be found.",
					after,
					k.key, class)
			}
		}
	}
	return nil
}

// checkCordoned rejects entries of cordoned.log.dirs that aren't among the broker's log directories.
func (c brokerChange) checkCordoned() *APIError {
	const key = "cordoned.log.dirs"
	paths := DataDirsOf(c.after).Paths
	var missing []string
	cordoned := c.after.List(key)
	if slices.Contains(cordoned, dirs.AllDirs) {
		if len(cordoned) > 1 {
			return NewAPIError(kerr.InvalidRequest, "requirement failed: When %s is set to %s, it must not contain other values",
				key, dirs.AllDirs)
		}
		return nil
	}
	for _, dir := range cordoned {
		if !slices.Contains(paths, dir) {
			missing = append(missing, dir)
		}
	}
	if len(missing) > 0 {
		return NewAPIError(kerr.InvalidRequest,
			"All entries in %s must be present in log.dirs or log.dir. Missing entries : %s",
			key, joinTruncated(missing, ", "))
	}
	return nil
}
