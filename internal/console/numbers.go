package console

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// javaNaN is the NaN that Java's serializer writes. Go's has an extra bit set.
const javaNaN = 0x7ff8 << 48

// javaNumber is a key or value that was read as Java's deserializer for a number format reads it: in big-endian order.
type javaNumber struct {
	form string
	text []byte
}

// numberBytes returns the size of a number in this format, or 0 if it isn't a number format.
func numberBytes(form string) int {
	switch form {
	case asInteger:
		return 4
	case asLong, asDouble:
		return 8
	}
	return 0
}

func checkNumberFormat(form string) error {
	if form != "" && numberBytes(form) == 0 {
		return invalid("the number format must be integer, long or double, not %q", form)
	}
	return nil
}

// withNumber reads the content as a number if it has the size of this format. Any other content stays as it is.
func (c content) withNumber(form string) content {
	if form == "" || len(c.raw) != numberBytes(form) {
		return c
	}
	c.number = &javaNumber{form: form}
	switch form {
	case asInteger:
		c.number.text = strconv.AppendInt(nil, int64(int32(binary.BigEndian.Uint32(c.raw))), 10)
	case asLong:
		c.number.text = strconv.AppendInt(nil, int64(binary.BigEndian.Uint64(c.raw)), 10)
	default:
		c.number.text = formatDouble(math.Float64frombits(binary.BigEndian.Uint64(c.raw)))
	}
	return c
}

// formatDouble returns the shortest digits that identify f. Unlike Java, it writes 12345678 without an exponent, so
// that a search for those digits finds it.
func formatDouble(f float64) []byte {
	switch {
	case math.IsNaN(f):
		return []byte("NaN")
	case math.IsInf(f, 1):
		return []byte("Infinity")
	case math.IsInf(f, -1):
		return []byte("-Infinity")
	}
	text, _ := json.Marshal(f) // fails only for the values above
	return text
}

func encodeInteger(text string, size int) ([]byte, error) {
	n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 8*size)
	if err != nil {
		least := int64(-1) << (8*size - 1)
		return nil, fmt.Errorf("must be a whole number from %d to %d, not %.40q", least, -(least + 1), text)
	}
	return binary.BigEndian.AppendUint64(nil, uint64(n))[8-size:], nil
}

// encodeDouble rejects a number that would be read back with different digits.
func encodeDouble(text string) ([]byte, error) {
	text = strings.TrimSpace(text)
	if text == "NaN" {
		return binary.BigEndian.AppendUint64(nil, javaNaN), nil
	}
	f, err := strconv.ParseFloat(text, 64)
	if errors.Is(err, strconv.ErrRange) {
		return nil, fmt.Errorf("is out of range for a Double: %.40s", text)
	}
	isDecimal := strings.Trim(text, "0123456789+-.eE") == ""
	if err != nil || !isDecimal && !math.IsInf(f, 0) {
		return nil, fmt.Errorf("must be a number such as 12.5 or 1e-3, NaN or Infinity, not %.40q", text)
	}
	if isDecimal && !printsAs(f, parseDecimal(text)) {
		return nil, fmt.Errorf("has more precision than a Double can store, and would be read back as %s", formatDouble(f))
	}
	return binary.BigEndian.AppendUint64(nil, math.Float64bits(f)), nil
}

// printsAs reports whether f is d when it is printed in its shortest form, or with as many digits as d has.
func printsAs(f float64, d decimal) bool {
	shortest := parseDecimal(strconv.FormatFloat(f, 'e', -1, 64))
	return d == shortest || d == parseDecimal(strconv.FormatFloat(f, 'e', len(d.digits)-1, 64))
}

// decimal is the exact value of a number literal: digits times a power of ten. Equal numbers are equal decimals.
type decimal struct {
	negative bool
	// digits has no leading or trailing zeros.
	digits   string
	exponent int64
}

// parseDecimal parses a valid literal. An exponent beyond 32 bits counts as the nearest one that fits.
func parseDecimal(literal string) decimal {
	mantissa, power, _ := strings.Cut(strings.ToLower(literal), "e")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	all := strings.TrimLeft(whole+fraction, "+-0")
	if all == "" {
		return decimal{}
	}
	digits := strings.TrimRight(all, "0")
	exponent, _ := strconv.ParseInt(power, 10, 32) // 0 if there is none
	return decimal{literal[0] == '-', digits, exponent + int64(len(all)-len(digits)-len(fraction))}
}
