package avro

import (
	"encoding/hex"
	"math"
	"math/big"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
)

// logicalType is a logical type that has a human-readable form.
type logicalType uint8

const (
	logicalNone logicalType = iota
	logicalDecimal
	logicalUUID
	logicalDate
	logicalTimeMillis
	logicalTimeMicros
	logicalTimestampMillis
	logicalTimestampMicros
	logicalTimestampNanos
	logicalLocalMillis
	logicalLocalMicros
	logicalLocalNanos
)

var logicalNames = [...]string{"", "decimal", "uuid", "date", "time-millis", "time-micros", "timestamp-millis",
	"timestamp-micros", "timestamp-nanos", "local-timestamp-millis", "local-timestamp-micros", "local-timestamp-nanos"}

const (
	// maxDecimalDigits is the largest precision of a decimal that is shown as a number; a decimal with a larger precision
	// is shown as bytes.
	maxDecimalDigits = jsontree.MaxNumberLength - len("-0.")
	uuidBytes        = 16
	secondsPerDay    = 24 * 60 * 60
	// The range of seconds in the years 1 to 9999, which RFC 3339 can represent.
	firstSecond, lastSecond = -62135596800, 253402300799
)

// findLogicalType sets n.logical. As Avro's specification requires, it ignores a logical type that is unknown or
// invalid.
func (n *node) findLogicalType() {
	written, _ := n.source.GetString("logicalType")
	var found logicalType
	for l, name := range logicalNames {
		if name == written {
			found = logicalType(l)
		}
	}
	var fits bool
	switch found {
	case logicalDecimal:
		n.precision, fits = smallNumber(n.source.Get("precision"))
		if scale := n.source.Get("scale"); scale != nil && fits {
			n.scale, fits = smallNumber(scale)
		}
		validDigits := n.precision > 0 && n.scale <= n.precision && n.precision <= maxDecimalDigits
		validFixed := n.kind == kindFixed && n.size > 0 && n.size <= maxDecimalDigits
		fits = fits && validDigits && (n.kind == kindBytes || validFixed)
	case logicalUUID:
		fits = n.kind == kindFixed && n.size == uuidBytes
	case logicalDate, logicalTimeMillis:
		fits = n.kind == kindInt
	default:
		fits = n.kind == kindLong
	}
	if fits {
		n.logical = found
	}
}

// perSecond returns how many units of a time type make one second, such as 1000 for timestamp-millis.
func (l logicalType) perSecond() int64 {
	switch l {
	case logicalTimeMillis, logicalTimestampMillis, logicalLocalMillis:
		return 1e3
	case logicalTimeMicros, logicalTimestampMicros, logicalLocalMicros:
		return 1e6
	}
	return 1e9
}

func (l logicalType) layout() string {
	switch {
	case l == logicalDate:
		return time.DateOnly
	case l <= logicalTimeMicros:
		return "15:04:05.999999999"
	case l <= logicalTimestampNanos:
		return time.RFC3339Nano
	}
	return "2006-01-02T15:04:05.999999999"
}

// formatTime returns a date, time or timestamp as text, or false if the value has no text representation.
func (l logicalType) formatTime(n int64) (string, bool) {
	seconds, nanos := n/l.perSecond(), n%l.perSecond()*(1e9/l.perSecond())
	if l == logicalDate {
		seconds, nanos = n*secondsPerDay, 0
	}
	if seconds < firstSecond || seconds > lastSecond {
		return "", false
	}
	timeOfDay := l == logicalTimeMillis || l == logicalTimeMicros
	if timeOfDay && (n < 0 || seconds >= secondsPerDay) {
		return "", false
	}
	return time.Unix(seconds, nanos).UTC().Format(l.layout()), true
}

// parseTime is the inverse of formatTime. It rejects a time that is more precise than the type can store.
func (l logicalType) parseTime(text string) (int64, bool) {
	text = jsontree.NormalizeTime(text)
	if l >= logicalLocalMillis && len(text) == len(time.DateOnly) {
		text += "T00:00:00"
	}
	t, err := time.Parse(l.layout(), text)
	if err != nil || jsontree.ExceedsNanoseconds(text) {
		return 0, false
	}
	seconds, nanosPerUnit := t.Unix(), 1e9/l.perSecond()
	switch l {
	case logicalDate:
		return seconds / secondsPerDay, true
	case logicalTimeMillis, logicalTimeMicros:
		seconds = int64(t.Hour()*3600 + t.Minute()*60 + t.Second())
	}
	n := big.NewInt(seconds)
	n.Add(n.Mul(n, big.NewInt(l.perSecond())), big.NewInt(int64(t.Nanosecond())/nanosPerUnit))
	return n.Int64(), n.IsInt64() && int64(t.Nanosecond())%nanosPerUnit == 0
}

// formatDecimal converts a decimal from its two's complement encoding to a number literal.
func (n *node) formatDecimal(data []byte) (string, bool) {
	if len(data) == 0 || len(data) > maxDecimalDigits {
		return "", false
	}
	unscaled, sign := new(big.Int).SetBytes(data), ""
	if data[0] >= 0x80 {
		unscaled.Sub(new(big.Int).Lsh(big.NewInt(1), uint(8*len(data))), unscaled)
		sign = "-"
	}
	digits := unscaled.String()
	if n.scale == 0 {
		return sign + digits, true
	}
	digits = strings.Repeat("0", max(n.scale+1-len(digits), 0)) + digits
	return sign + digits[:len(digits)-n.scale] + "." + digits[len(digits)-n.scale:], true
}

// parseDecimal is the inverse of formatDecimal. It never rounds.
func (n *node) parseDecimal(literal string) ([]byte, bool) {
	unscaled, ok := jsontree.DecimalOf(literal).Scaled(n.scale, n.precision)
	if !ok {
		return nil, false
	}
	negative := unscaled.Sign() < 0
	if negative {
		unscaled.Not(unscaled)
	}
	size := unscaled.BitLen()/8 + 1
	if n.kind == kindFixed {
		if size > n.size {
			return nil, false
		}
		size = n.size
	}
	data := unscaled.FillBytes(make([]byte, size))
	for i := 0; negative && i < size; i++ {
		data[i] = ^data[i]
	}
	return data, true
}

func formatUUID(data []byte) string {
	h := hex.EncodeToString(data)
	return h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
}

func parseUUID(text string) ([]byte, bool) {
	if len(text) != 2*uuidBytes+4 {
		return nil, false
	}
	data, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	return data, err == nil && len(data) == uuidBytes && strings.EqualFold(formatUUID(data), text)
}

// specialFloat returns the value of the strings that represent NaN and infinity.
func specialFloat(v *jsontree.Value) (float64, bool) {
	if v.Kind == jsontree.String {
		switch v.Text {
		case "NaN":
			return math.NaN(), true
		case "Infinity":
			return math.Inf(1), true
		case "-Infinity":
			return math.Inf(-1), true
		}
	}
	return 0, false
}

// countJSONKinds adds the JSON kinds that a branch accepts to the union's jsonKinds counts.
func (n *node) countJSONKinds(branch *node) {
	for k := range n.jsonKinds {
		if branch.acceptsJSONKind(jsontree.Kind(k)) {
			n.jsonKinds[k]++
		}
	}
}

// acceptsJSONKind reports whether a value of the type can have this JSON kind, ignoring the strings for NaN and
// infinity.
func (n *node) acceptsJSONKind(k jsontree.Kind) bool {
	switch n.kind {
	case kindNull:
		return k == jsontree.Null
	case kindBoolean:
		return k == jsontree.Bool
	case kindInt, kindLong, kindFloat, kindDouble:
		return k == jsontree.Number || (k == jsontree.String && n.logical != logicalNone)
	case kindArray:
		return k == jsontree.Array
	case kindMap, kindRecord:
		return k == jsontree.Object
	}
	return k == jsontree.String || (k == jsontree.Number && n.logical == logicalDecimal)
}
