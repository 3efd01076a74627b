package config

import (
	"math"
	"testing"
	"time"
)

func TestISODuration_parses_days_to_seconds_and_rejects_other_forms(t *testing.T) {
	for s, want := range map[string]time.Duration{
		"P1D": 24 * time.Hour, "PT1H": time.Hour, "P2DT3H4M5.5S": 51*time.Hour + 4*time.Minute + 5500*time.Millisecond,
		"pt0s": 0, "PT90M": 90 * time.Minute, "P999999999D": math.MaxInt64,
		"+P+1D": 24 * time.Hour, "PT1,5S": 1500 * time.Millisecond, "PT1.S": time.Second,
	} {
		if got, ok := ISODuration(s); !ok || got != want {
			t.Errorf("ISODuration(%q): got %v, %v, want %v, true", s, got, ok, want)
		}
	}
	for _, s := range []string{"", "P", "PT", "P1", "1D", "PT1D", "P1H", "PT1.5H", "PT1S2M", "P-1D", "-P1D", "PTxS",
		"PinfD", "P1e3D", "P1DT", "PT1.0000000001S", "PT1ſ"} {
		if got, ok := ISODuration(s); ok {
			t.Errorf("ISODuration(%q): got %v, want it rejected", s, got)
		}
	}
}
