package metadata

import (
	"errors"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/config"
)

// Limits for the interval of a client metrics subscription (KIP-714).
const (
	minMetricsIntervalMillis = 100
	maxMetricsIntervalMillis = 3_600_000
)

// clientMetricsParams are the properties by which a subscription can select clients.
var clientMetricsParams = []string{"client_instance_id", "client_id", "client_software_name",
	"client_software_version", "client_source_address", "client_source_port"}

// checkClientMetrics checks a client metrics subscription (Kafka's ClientMetricsConfigs).
func checkClientMetrics(set map[string]string) *APIError {
	for _, name := range mapkeys.Sorted(set) {
		if _, known := config.Lookup(config.ClientMetrics, name); !known {
			return NewAPIError(kerr.InvalidRequest, "Unknown client metrics configuration: %s", name)
		}
	}
	if interval, err := strconv.ParseInt(strings.TrimSpace(set["interval.ms"]), 10, 32); err == nil &&
		(interval < minMetricsIntervalMillis || interval > maxMetricsIntervalMillis) {
		return NewAPIError(kerr.InvalidRequest,
			"Invalid value %d for interval.ms, interval must be between 100 and 3600000 (1 hour)", interval)
	}
	if r := checkValues(config.ClientMetrics, set); r != nil {
		return r
	}
	for _, pattern := range listParts(strings.TrimSpace(set["match"])) {
		pattern = strings.TrimSpace(pattern)
		param, expression, ok := strings.Cut(pattern, "=")
		if !ok || strings.TrimSpace(expression) == "" || strings.Contains(expression, "=") ||
			!slices.Contains(clientMetricsParams, strings.TrimSpace(param)) ||
			!isJavaRegexp(strings.TrimSpace(expression)) {
			return NewAPIError(kerr.InvalidConfig, "Illegal client matching pattern: %s", pattern)
		}
	}
	return nil
}

// isJavaRegexp reports whether an expression may be a valid Java regular expression. It accepts all Java-only syntax
// (lookaround, back references, possessive quantifiers).
func isJavaRegexp(expression string) bool {
	_, err := syntax.Parse(expression, syntax.Perl)
	var problem *syntax.Error
	if !errors.As(err, &problem) {
		return true
	}
	switch problem.Code {
	case syntax.ErrMissingBracket, syntax.ErrMissingParen, syntax.ErrUnexpectedParen, syntax.ErrMissingRepeatArgument,
		syntax.ErrTrailingBackslash, syntax.ErrInvalidCharRange:
		return false
	default:
		return true
	}
}
