package config

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

const ownKafkaVersion = "kafka-version"

var kafkaVersionSettings = []ownSetting{
	{name: ownKafkaVersion, argument: "MAJOR.MINOR", fallback: LatestKafka.String(),
		doc: "Kafka release to emulate for clients, from " + OldestKafka.String() + " to " + LatestKafka.String() +
			". This sets the API versions, feature levels and config defaults. The on-disk format is not affected."},
}

// KafkaVersion is a release of Apache Kafka, as 100 times the major version plus the minor version.
type KafkaVersion int16

// The releases that --kafka-version accepts.
const (
	Kafka28 KafkaVersion = 208
	Kafka30 KafkaVersion = 300
	Kafka31 KafkaVersion = 301
	Kafka32 KafkaVersion = 302
	Kafka33 KafkaVersion = 303
	Kafka34 KafkaVersion = 304
	Kafka35 KafkaVersion = 305
	Kafka36 KafkaVersion = 306
	Kafka37 KafkaVersion = 307
	Kafka38 KafkaVersion = 308
	Kafka39 KafkaVersion = 309
	Kafka40 KafkaVersion = 400
	Kafka41 KafkaVersion = 401
	Kafka42 KafkaVersion = 402
	Kafka43 KafkaVersion = 403
	Kafka44 KafkaVersion = 404

	OldestKafka = Kafka28
	LatestKafka = Kafka44
)

// KafkaVersions lists the releases that --kafka-version accepts, oldest first.
func KafkaVersions() []KafkaVersion {
	return []KafkaVersion{Kafka28, Kafka30, Kafka31, Kafka32, Kafka33, Kafka34, Kafka35, Kafka36, Kafka37, Kafka38,
		Kafka39, Kafka40, Kafka41, Kafka42, Kafka43, Kafka44}
}

// String returns the release as MAJOR.MINOR.
func (v KafkaVersion) String() string { return fmt.Sprintf("%d.%d", v/100, v%100) }

var kafkaVersionPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[vV]?([0-9])(?:\.([0-9]{1,2})(?:\.(?:[0-9]+|x))?)?$`)
})

// ParseKafkaVersion parses MAJOR.MINOR. A patch version is accepted and ignored. A major version alone means MAJOR.0,
// because YAML tools parse an unquoted 4.0 as a number and may pass it on as 4.
func ParseKafkaVersion(s string) (KafkaVersion, error) {
	s = strings.TrimSpace(s)
	if strings.EqualFold(s, "latest") {
		return LatestKafka, nil
	}
	hint := ""
	if m := kafkaVersionPattern().FindStringSubmatch(s); m != nil {
		major, _ := strconv.Atoi(m[1])
		minor, _ := strconv.Atoi(m[2])
		v := KafkaVersion(100*major + minor)
		if slices.Contains(KafkaVersions(), v) {
			return v, nil
		}
		// Confluent Platform 7.x contains Kafka 3.x, and 8.x contains 4.x.
		if contained := v - 400; major >= 7 && slices.Contains(KafkaVersions(), contained) {
			hint = fmt.Sprintf(". For Confluent Platform %s, use %s", v, contained)
		}
	}
	return 0, fmt.Errorf("%q is not a supported Kafka release. Use 2.8, 3.0 to 3.9, or 4.0 to %s%s", s, LatestKafka, hint)
}

// kafkaVersion reads --kafka-version.
func (b *builder) kafkaVersion() (KafkaVersion, error) {
	given := b.own[ownKafkaVersion]
	v, err := ParseKafkaVersion(cmp.Or(given.joined(), LatestKafka.String()))
	if err != nil {
		return 0, given.problem(ownKafkaVersion, "%v", err)
	}
	b.own[ownKafkaVersion] = ownValue{values: []string{v.String()}, origin: given.origin}
	return v, nil
}

// KafkaVersion returns the release that the broker emulates.
func (s *Static) KafkaVersion() KafkaVersion {
	if s == nil || s.kafkaVersion == 0 {
		return LatestKafka
	}
	return s.kafkaVersion
}
