package registry

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/registry/catalog"
)

// TopicWarning is a property of the schemas topic through which the registry loses schemas. Its text stays the same for
// as long as the cause lasts.
type TopicWarning struct{ Cause, Remedy string }

// TopicState is what a broker knows about an existing schemas topic.
type TopicState struct {
	Name          string
	CleanupPolicy []string
	// MirroredBy names the link of a mirror topic, which is read-only and has the configs and partitions of its source.
	MirroredBy string
	// HasStrayRecords is set if a partition other than 0 is known to have records.
	HasStrayRecords bool
}

// Warnings returns what is wrong with the topic.
func (t TopicState) Warnings() (warnings []TopicWarning) {
	if slices.Contains(t.CleanupPolicy, "delete") {
		remedy := fmt.Sprintf("run kbroker kafka-configs --bootstrap-server HOST:PORT --alter --topic %s "+
			"--add-config cleanup.policy=compact", t.Name)
		if t.MirroredBy != "" {
			remedy = fmt.Sprintf("set cleanup.policy=compact at the source, and grant link %s DescribeConfigs there",
				t.MirroredBy)
		}
		warnings = append(warnings, TopicWarning{Remedy: remedy, Cause: fmt.Sprintf(
			"the registry's topic %s has cleanup.policy=%s, so retention can delete schemas", t.Name,
			strings.Join(t.CleanupPolicy, ","))})
	}

	if t.HasStrayRecords {
		remedy := "save the topic, delete it, and restore the schemas into a topic with one partition"
		if t.MirroredBy != "" {
			remedy = fmt.Sprintf("at the source of link %s, %s", t.MirroredBy, remedy)
		}
		warnings = append(warnings, TopicWarning{Remedy: remedy, Cause: fmt.Sprintf(
			"the registry's topic %s has records outside partition 0, which the registry doesn't read", t.Name)})
	}
	return warnings
}

// ExplainSharedIDs describes IDs that name two schemas, of which there must be at least one, and how to separate them.
func (t TopicState) ExplainSharedIDs(shared []catalog.SharedID) TopicWarning {
	cause := fmt.Sprintf("schema %v, so its lookups fail", shared[0])
	if more := len(shared) - 1; more > 0 {
		cause += fmt.Sprintf(", as do those of %s", text.Counted(more, "other ID"))
	}
	remedy := fmt.Sprintf("stop the registry's clients, save the topic %s, delete it, and restore only the schemas "+
		"that keep their IDs (see docs/running/registry.md)", t.Name)
	if t.MirroredBy != "" {
		remedy = fmt.Sprintf("at the source of link %s, permanently delete the version that must not keep the ID",
			t.MirroredBy)
	}
	return TopicWarning{Cause: cause, Remedy: remedy}
}
