package config

import (
	"fmt"
	"strings"
)

// StopOnDataLoss is the setting that makes a partition wait for an operator where records may have been lost.
const StopOnDataLoss = "kbroker.stop.on.data.loss"

const (
	ownScrubRate = "scrub-rate"
	// productionScrubRate verifies about 700 GiB a day.
	productionScrubRate = "8MiB"
	// minScrubRate is the lowest rate other than off, in bytes per second.
	minScrubRate = 64 << 10
)

var scrubRateSetting = ownSetting{name: ownScrubRate, argument: "SIZE|off",
	doc: "Bytes per second at which segments are verified in the background. Damage that is found is repaired even if " +
		"this is off. The default is off in the dev profile and " + productionScrubRate + " in production."}

// ParseScrubRate parses a rate in bytes per second, such as 8MiB or 8MiB/s.
func ParseScrubRate(s string) (int64, error) {
	n, err := parseSize(strings.TrimSuffix(strings.TrimSpace(s), "/s"))
	if err == nil && n < minScrubRate {
		err = fmt.Errorf("%s is too small: must be at least %d KiB", s, minScrubRate>>10)
	}
	return n, err
}

// scrubRate returns the value of --scrub-rate, or 0 for off.
func (b *builder) scrubRate(p Profile) (int64, error) {
	v, given := b.own[ownScrubRate]
	if !given {
		v = ownValue{values: []string{"off"}, origin: Origin{Kind: FromProfile, Name: string(p)}}
		if p == ProfileProduction {
			v.values[0] = productionScrubRate
		}
		b.own[ownScrubRate] = v
	}
	if s := strings.TrimSpace(v.joined()); strings.EqualFold(s, "off") || s == "0" {
		return 0, nil
	}
	n, err := ParseScrubRate(v.joined())
	if err != nil {
		return 0, v.problem(ownScrubRate, "%v", err)
	}
	return n, nil
}
