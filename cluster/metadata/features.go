package metadata

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
)

// FeatureEligibleLeaderReplicas is the name of the eligible leader replicas feature (KIP-966). When the feature is
// enabled, min.insync.replicas can't be set per broker.
const FeatureEligibleLeaderReplicas = "eligible.leader.replicas.version"

// FeatureMetadataVersion is the name of the metadata.version feature.
const FeatureMetadataVersion = "metadata.version"

// featureKRaftVersion is the feature that lets the voters of the metadata quorum change (KIP-853). In kbroker its level
// has no effect: the voters of a cluster can always change, and a standalone broker always stays the only voter.
const featureKRaftVersion = "kraft.version"

// Feature is a feature flag with the range of levels that this broker supports. The ranges match Kafka 4.4.
type Feature struct {
	Name     string
	Min, Max int16
}

// supports reports whether the feature can be set to a level. Level 0 disables a feature.
func (f Feature) supports(level int16) bool {
	if level == 0 {
		return f.Name != FeatureMetadataVersion
	}
	return f.Min <= level && level <= f.Max
}

// SupportedFeatures returns the supported features, sorted by name.
func SupportedFeatures() []Feature {
	return []Feature{
		{FeatureEligibleLeaderReplicas, 0, 1},
		{"group.version", 0, 1},
		{featureKRaftVersion, 0, 1},
		{FeatureMetadataVersion, 7, 33},
		{"share.version", 0, 2},
		{"streams.version", 0, 1},
		{"transaction.version", 0, 2},
	}
}

// UpgradeType specifies which direction of change is allowed for a feature level. It uses Kafka's codes.
type UpgradeType int8

const (
	Upgrade         UpgradeType = 1
	SafeDowngrade   UpgradeType = 2
	UnsafeDowngrade UpgradeType = 3
)

// FeatureUpdate is the new level of a feature.
type FeatureUpdate struct {
	Name  string
	Level int16
	Type  UpgradeType
}

// UpdateFeatures changes the levels of features atomically. It has no result; if an update is rejected, the error is a
// *APIError.
type UpdateFeatures struct {
	Updates      []FeatureUpdate
	ValidateOnly bool
}

// Decide returns the records that set the new levels.
func (op UpdateFeatures) Decide(img *Image, env Env) (Decision, error) {
	var d Decision
	for _, u := range op.Updates {
		if r := u.check(img, env); r != "" {
			return Decision{}, NewAPIError(kerr.InvalidUpdateVersion,
				"The update failed for all features since the following feature had an error: %s", r)
		}
		if img.Features()[u.Name] != u.Level && !op.ValidateOnly {
			d.Records = append(d.Records, FeatureRecord{Name: u.Name, Level: u.Level})
			if u.Name == FeatureEligibleLeaderReplicas && img.Features()[u.Name] == 0 {
				d.Records = append(d.Records, unifyMinISR(img, env)...)
			}
		}
	}
	d.Records = append(d.Records, electionsAfter(img, env, d.Records)...)
	return d, nil
}

// unifyMinISR returns the records that make a single min.insync.replicas apply to all brokers, as ELR requires
// (KIP-966): they set a cluster-wide dynamic value and remove the per-broker values.
func unifyMinISR(img *Image, env Env) (records []Record) {
	whole := ConfigResource{Type: ResourceBroker}
	if _, set := img.Configs(whole)[MinInsyncReplicas]; !set {
		value := strconv.Itoa(env.Static.Int(MinInsyncReplicas))
		records = append(records, ConfigRecord{Resource: whole, Key: MinInsyncReplicas, Value: &value})
	}
	for _, name := range img.ConfigResources(ResourceBroker) {
		r := ConfigResource{Type: ResourceBroker, Name: name}
		if _, set := img.Configs(r)[MinInsyncReplicas]; set && name != "" {
			records = append(records, ConfigRecord{Resource: r, Key: MinInsyncReplicas})
		}
	}
	return records
}

// check returns an error message, or "" if the update is valid.
func (u FeatureUpdate) check(img *Image, env Env) string {
	invalid := func(why string) string {
		return "Invalid update version " + strconv.Itoa(int(u.Level)) + " for feature " + u.Name + ". " + why
	}

	node := strconv.Itoa(int(env.NodeID))
	var feature *Feature
	for _, f := range SupportedFeatures() {
		if f.Name == u.Name {
			feature = &f
			break
		}
	}

	current := img.Features()[u.Name]
	switch {
	case u.Type < Upgrade || u.Type > UnsafeDowngrade:
		return invalid("The controller does not support the given upgrade type.")
	case u.Level < 0:
		return invalid("A feature version cannot be less than 0.")
	case feature == nil && u.Level == 0:
		return invalid("Feature " + u.Name + " not found.")
	case feature == nil:
		return invalid("Local controller " + node + " does not support this feature.")
	case !feature.supports(u.Level):
		return invalid("Local controller " + node + " only supports versions " + strconv.Itoa(int(feature.Min)) + "-" +
			strconv.Itoa(int(feature.Max)))
	case u.Level < current && u.Type == Upgrade:
		return invalid(
			"Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade.")
	case u.Level > current && u.Type != Upgrade:
		return invalid("Can't downgrade to a newer version.")
	case u.Level > current && feature.Name == featureKRaftVersion && len(img.brokers)+len(img.Controllers()) < 2:
		return invalid("The voters of this cluster's metadata quorum cannot be changed.")
	case u.Level < current && feature.Name == FeatureMetadataVersion && u.Type == SafeDowngrade:
		return "Unsupported metadata.version downgrade from " + strconv.Itoa(int(current)) + " to " +
			strconv.Itoa(int(u.Level)) +
			". Refusing to perform the requested downgrade because it might delete metadata information."
	case u.Level < current && feature.Name == FeatureMetadataVersion:
		return "Unsupported metadata.version downgrade from " + strconv.Itoa(int(current)) + " to " +
			strconv.Itoa(int(u.Level)) +
			". Unsafe metadata downgrade is not supported in this version."
	}
	return ""
}
