package config

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// NewCluster holds what applies only when this node forms a cluster, or starts standalone without data.
type NewCluster struct {
	// ID is the cluster ID that was passed to kafka-storage format, or empty. Config.ClusterID takes precedence.
	ID string
	// KafkaMinISR is the reason why the cluster starts with Kafka's min.insync.replicas=1, and keeps it as it grows. It is
	// empty if kbroker's default or an explicit value applies.
	KafkaMinISR string
}

// NewCluster returns the settings for a new cluster.
func (s *Static) NewCluster() NewCluster {
	if s == nil {
		return NewCluster{}
	}
	return s.newCluster
}

func (b *builder) newCluster(c *Config) NewCluster {
	return NewCluster{ID: b.formattedClusterID(), KafkaMinISR: b.whyKafkaMinISR(c)}
}

// whyKafkaMinISR recognizes settings that rely on Kafka's min.insync.replicas=1. With kbroker's default of 2, a
// partition with two replicas would reject writes while either is down.
func (b *builder) whyKafkaMinISR(c *Config) string {
	switch {
	case c.Static.IsSet("min.insync.replicas"):
		return ""
	case c.Static.Int("default.replication.factor") == 2:
		return "default.replication.factor is 2"
	case c.Profile != ProfileDev:
		return ""
	case c.Static.Int("offsets.topic.replication.factor") == 2:
		return "offsets.topic.replication.factor is 2"
	case b.usesKafkaQuorum():
		return "the cluster is formed from Kafka's quorum settings"
	}
	return ""
}

func checkClusterID(id string) error {
	unprintable := func(r rune) bool { return r == utf8.RuneError || !unicode.IsPrint(r) }
	if len(id) > maxClusterID || strings.ContainsFunc(id, unprintable) {
		return fmt.Errorf("%q is not a cluster ID. It must be a line of text of 1 to %d bytes", id, maxClusterID)
	}
	return nil
}
