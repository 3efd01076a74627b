package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

func featuresTool() tool {
	return tool{"This tool manages feature flags in Kafka.", slices.Concat(connection, []option{
		{"describe", "", "Describe the feature flags."},
		{"upgrade", "", "Upgrade features."}, {"downgrade", "", "Downgrade features."},
		{"disable", "", "Disable features (set their level to 0)."},
		{"version-mapping", "", "Show the default feature levels of a release."},
		{"feature-dependencies", "", "Show the dependencies of a feature level."},
		{"feature", "<NAME=LEVEL>", "A feature and its level. With disable, pass only the name. Repeatable."},
		{"release-version", "<VERSION>", "Set all features to the default levels of a release, such as 4.0."},
		{"metadata", "<VERSION>", "Deprecated; sets only metadata.version."},
		{"node-id", "<ID>", "The broker to query."},
		{"unsafe", "", "Downgrade even if metadata may be lost."},
		{"dry-run", "", "Validate the change without applying it."},
	}), func(c *call) error {
		action, err := c.oneAction("describe", "upgrade", "downgrade", "disable", "version-mapping", "feature-dependencies")
		if err != nil {
			return err
		}
		if err := c.checkAction(action, nil, map[string][]string{"describe": {"node-id"},
			"upgrade":   {"feature", "release-version", "metadata", "dry-run"},
			"downgrade": {"feature", "release-version", "metadata", "dry-run", "unsafe"},
			"disable":   {"feature", "dry-run", "unsafe"}, "version-mapping": {"release-version"},
			"feature-dependencies": {"feature"}}[action]); err != nil {
			return err
		}
		switch action {
		case "describe":
			return c.describeFeatures()
		case "version-mapping":
			return c.mapVersion()
		case "feature-dependencies":
			return c.featureDependencies()
		}
		return c.updateFeatures(action)
	}}
}

const (
	metadataFeature = "metadata.version"
	// firstMetadataLevel is the feature level of metadataVersions[0].
	firstMetadataLevel = 7
)

// metadataVersions are the names of the levels of metadata.version.
var metadataVersions = []string{"3.3-IV3", "3.4-IV0", "3.5-IV0", "3.5-IV1", "3.5-IV2", "3.6-IV0", "3.6-IV1", "3.6-IV2",
	"3.7-IV0", "3.7-IV1", "3.7-IV2", "3.7-IV3", "3.7-IV4", "3.8-IV0", "3.9-IV0", "4.0-IV0", "4.0-IV1", "4.0-IV2",
	"4.0-IV3", "4.1-IV0", "4.1-IV1", "4.2-IV0", "4.2-IV1", "4.3-IV0", "4.4-IV0", "4.4-IV1", "4.4-IV2"}

// feature describes a Kafka feature other than metadata.version.
type feature struct {
	name string
	// since[i] is the metadata.version level of the release that introduced level i+1 of the feature.
	since []int16
	// needs is the minimum metadata.version level for enabling the feature, or 0 if there is no minimum.
	needs int16
}

var features = []feature{{"kraft.version", []int16{21}, 0}, {"transaction.version", []int16{24, 24}, 0},
	{"group.version", []int16{22}, 0}, {"eligible.leader.replicas.version", []int16{26}, 23},
	{"share.version", []int16{28, 31}, 0}, {"streams.version", []int16{29}, 0}}

// levelAt returns the feature's default level for a metadata.version level.
func (f feature) levelAt(metadata int16) int16 {
	n, _ := slices.BinarySearch(f.since, metadata+1)
	return int16(n)
}

// metadataLevel parses a version such as 4.0, 4.0.1 or 4.0-IV2. A version without an IV suffix maps to the release's
// latest level.
func metadataLevel(version string) (int16, error) {
	parts := strings.Split(version, ".")
	release := strings.Join(parts[:min(2, len(parts))], ".")
	for i, name := range slices.Backward(metadataVersions) {
		if name == release || strings.HasPrefix(name, release+"-") {
			return int16(firstMetadataLevel + i), nil
		}
	}
	return 0, fmt.Errorf("Unknown metadata.version '%s'. Supported metadata.version are: %s", version,
		strings.Join(metadataVersions, ", "))
}

// metadataName returns the name of a metadata.version level, or "" if it is unknown.
func metadataName(level int16) string {
	if i := int(level) - firstMetadataLevel; i >= 0 && i < len(metadataVersions) {
		return metadataVersions[i]
	}
	return ""
}

func (c *call) describeFeatures() error {
	id, err := c.int32("node-id", 0)
	if err != nil {
		return err
	}
	if err := c.connectAdmin(); err != nil {
		return err
	}
	target := kmsg.Requestor(c.client)
	if c.has("node-id") {
		target = c.client.Broker(int(id))
	}
	request := kmsg.NewPtrApiVersionsRequest()
	request.ClientSoftwareName, request.ClientSoftwareVersion = "kbroker", "tools"
	response, err := request.RequestWith(c.ctx, target)
	if err == nil {
		err = exception(response.ErrorCode, nil)
	}
	if err != nil {
		return err
	}
	finalized, epoch := map[string]int16{}, "-"
	for _, f := range response.FinalizedFeatures {
		finalized[f.Name] = f.MaxVersionLevel
	}
	if response.FinalizedFeaturesEpoch >= 0 {
		epoch = fmt.Sprint(response.FinalizedFeaturesEpoch)
	}
	slices.SortFunc(response.SupportedFeatures, func(a, b kmsg.ApiVersionsResponseSupportedFeature) int {
		return strings.Compare(a.Name, b.Name)
	})
	for _, f := range response.SupportedFeatures {
		shown := func(level int16) string {
			if f.Name == metadataFeature {
				return cmp.Or(metadataName(level), fmt.Sprint("UNKNOWN ", level))
			}
			return fmt.Sprint(level)
		}
		c.printf("Feature: %-40s  SupportedMinVersion: %-15s  SupportedMaxVersion: %-15s  FinalizedVersionLevel: %-15s  "+
			"Epoch: %s\n", f.Name, shown(f.MinVersion), shown(f.MaxVersion), shown(finalized[f.Name]), epoch)
	}
	return nil
}

func (c *call) mapVersion() error {
	version := cmp.Or(c.text("release-version"), metadataVersions[len(metadataVersions)-1])
	level, err := metadataLevel(version)
	if err != nil {
		return err
	}
	c.printf("%s=%d (%s)\n", metadataFeature, level, version)
	for _, f := range features {
		c.printf("%s=%d\n", f.name, f.levelAt(level))
	}
	return nil
}

// featureLevel parses NAME=LEVEL.
func featureLevel(given string) (string, int16, error) {
	name, number, _ := strings.Cut(given, "=")
	level, err := strconv.ParseInt(strings.TrimSpace(number), 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("Can't parse feature=level string %s", given)
	}
	return strings.TrimSpace(name), int16(level), nil
}

func (c *call) featureDependencies() error {
	if err := c.need("feature"); err != nil {
		return err
	}
	for _, given := range c.arguments["feature"] {
		name, level, err := featureLevel(given)
		i := slices.IndexFunc(features, func(f feature) bool { return f.name == name })
		switch {
		case err != nil:
			return err
		case name == metadataFeature && metadataName(level) != "":
			c.printf("%s=%d (%s) has no dependencies.\n", name, level, metadataName(level))
		case name != metadataFeature && i < 0:
			return fmt.Errorf("Unknown feature: %s", name)
		case i < 0 || level < 0 || int(level) > len(features[i].since):
			return fmt.Errorf("No feature:%s with feature level %d", name, level)
		case level == 0 || features[i].needs == 0:
			c.printf("%s=%d has no dependencies.\n", name, level)
		default:
			c.printf("%s=%d requires:\n    %s=%d (%s)\n", name, level, metadataFeature, features[i].needs,
				metadataName(features[i].needs))
		}
	}
	return nil
}

// targetLevels returns the target feature levels specified on the command line.
func (c *call) targetLevels(action string) (levels map[string]int16, err error) {
	levels = map[string]int16{}
	if c.has("release-version") {
		if c.has("metadata") || c.has("feature") {
			return nil, errors.New("Can not specify `release-version` with other feature flags.")
		}
		levels[metadataFeature], err = metadataLevel(c.text("release-version"))
		for _, f := range features {
			if level := f.levelAt(levels[metadataFeature]); level > 0 || action != "upgrade" {
				levels[f.name] = level
			}
		}
		return levels, err
	}
	if c.has("metadata") {
		c.printf(" `metadata` flag is deprecated and may be removed in a future release.\n")
		if levels[metadataFeature], err = metadataLevel(c.text("metadata")); err != nil {
			return nil, err
		}
	}
	for _, given := range c.arguments["feature"] {
		name, level := given, int16(0)
		if action != "disable" {
			if name, level, err = featureLevel(given); err != nil {
				return nil, err
			}
		}
		if _, repeated := levels[name]; repeated {
			return nil, fmt.Errorf("Feature %s was specified more than once.", name)
		}
		if level < 0 || (level == 0 && action == "upgrade") {
			return nil, fmt.Errorf("feature %s can't be %sd to level %d", name, action, level)
		}
		levels[name] = level
	}
	if len(levels) == 0 {
		return nil, fmt.Errorf("You must specify at least one feature to %s", action)
	}
	return levels, nil
}

// The upgrade types of an UpdateFeatures request.
const upgrade, safeDowngrade, unsafeDowngrade = 1, 2, 3

func (c *call) updateFeatures(action string) error {
	levels, err := c.targetLevels(action)
	if err != nil {
		return err
	}
	way := int8(safeDowngrade)
	if action == "upgrade" {
		way = upgrade
	} else if c.has("unsafe") {
		way = unsafeDowngrade
	}
	request := kmsg.NewPtrUpdateFeaturesRequest()
	request.ValidateOnly = c.has("dry-run")
	for _, name := range mapkeys.Sorted(levels) {
		request.FeatureUpdates = append(request.FeatureUpdates, kmsg.UpdateFeaturesRequestFeatureUpdate{Feature: name,
			MaxVersionLevel: levels[name], UpgradeType: way, AllowDowngrade: way != upgrade})
	}
	if err := c.connectAdmin(); err != nil {
		return err
	}
	response, err := request.RequestWith(c.ctx, c.client)
	if err != nil {
		return err
	}
	failures := map[string]string{}
	for _, r := range response.Results { // only older brokers return per-feature results
		if r.ErrorCode != 0 {
			failures[r.Feature] = errorMessage(r.ErrorCode, r.ErrorMessage)
		}
	}
	is, not := "was", "Could not"
	if c.has("dry-run") {
		is, not = "can be", "Can not"
	}
	for _, name := range mapkeys.Sorted(levels) {
		to := fmt.Sprint(" to ", levels[name])
		if action == "disable" {
			to = ""
		}
		if response.ErrorCode != 0 {
			failures[name] = errorMessage(response.ErrorCode, response.ErrorMessage)
		}
		if why, rejected := failures[name]; rejected {
			c.printf("%s %s %s%s. %s\n", not, action, name, to, why)
		} else {
			c.printf("%s %s %sd%s.\n", name, is, action, to)
		}
	}
	if len(failures) > 0 {
		return fmt.Errorf("%d out of %d operation(s) failed.", len(failures), len(levels))
	}
	return nil
}
