package config

import (
	"fmt"
	"path"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/kbroker/kbroker/internal/base/text"
)

// timeUnits maps the last part of a property's name to the unit of its value.
var timeUnits = map[string]time.Duration{".ms": time.Millisecond, ".seconds": time.Second, ".minutes": time.Minute,
	".hours": time.Hour}

// ExpandUnit converts a duration such as 7d, or a size such as 1GiB, to the number that a Kafka property takes. Other
// values are unchanged. The property's name decides, so it needn't be one that kbroker knows.
func ExpandUnit(name, value string) (string, error) {
	if !strings.ContainsFunc(value, unicode.IsLetter) {
		return value, nil
	}
	if unit, isTime := timeUnits[path.Ext(name)]; isTime {
		return expandDuration(value, unit)
	}
	if strings.Contains(name, "bytes") || strings.HasSuffix(name, ".size") || strings.HasSuffix(name, ".throttled.rate") {
		if n, err := parseSize(value); err == nil {
			return strconv.FormatInt(n, 10), nil
		}
	}
	return value, nil
}

func expandDuration(value string, unit time.Duration) (string, error) {
	if strings.Contains(value, "${") { // a config provider's variable
		return value, nil
	}
	d, err := text.ParseDuration(value)
	switch {
	case err != nil:
		return value, err
	case strings.Trim(value, "0123456789. ") == "M": // as a retention, the wrong guess would delete records
		return value, fmt.Errorf("%q could mean minutes or months: use m for minutes, or d for days", value)
	case d%unit != 0:
		return value, fmt.Errorf("%q is not a multiple of %s", value, text.NewDurationFlag(&unit, unit))
	}
	return strconv.FormatInt(int64(d/unit), 10), nil
}
