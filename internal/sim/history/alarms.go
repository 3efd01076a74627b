package history

import (
	"log/slog"
	"regexp"
)

var lossWords = regexp.MustCompile(`\b(lost|loss|lose|damage|corrupt|committed|stray|missing|disappeared|differ)`)

// IsAlarm reports whether a log message is an error or a warning of loss. Only a storage fault justifies one.
func IsAlarm(level slog.Level, message string) bool {
	warnsOfLoss := level == slog.LevelWarn && lossWords.MatchString(message)
	return warnsOfLoss || level >= slog.LevelError
}
