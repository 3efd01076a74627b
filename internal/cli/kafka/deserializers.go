package kafka

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// deserializer converts a record's key, value or header to text, like a Java deserializer followed by toString.
type deserializer func(r *kgo.Record, b []byte) ([]byte, error)

// deserializerOf returns the deserializer whose class is set in a property. The names of the deserializer's own configs
// start with that property's name, as in key.deserializer.window.size.ms.
func deserializerOf(property string, props map[string]string) (deserializer, error) {
	class := props[property]
	name := strings.TrimSuffix(className(class), "Deserializer")
	if name != "TimeWindowed" && name != "SessionWindowed" {
		return plainDeserializer(class)
	}
	own := func(name string) string { return props[property+"."+name] }
	innerClass := cmp.Or(own("windowed.inner.deserializer.class"), own("windowed.inner.class.serde"),
		own("default.windowed.key.serde.inner"), own("default.windowed.value.serde.inner"))
	if innerClass == "" {
		return nil, fmt.Errorf("%s.windowed.inner.deserializer.class is missing: set it to the deserializer of the inner key",
			property)
	}
	inner, err := plainDeserializer(innerClass)
	if err != nil {
		return nil, err
	}
	if name == "SessionWindowed" {
		return windowed(inner, 16, func(b []byte) (start, end int64) { return long(b[8:]), long(b) }), nil
	}
	size, err := strconv.ParseInt(cmp.Or(own("window.size.ms"), fmt.Sprint(int64(math.MaxInt64))), 10, 64)
	if err != nil {
		return nil, fmt.Errorf("%s.window.size.ms isn't a number", property)
	}
	return windowed(inner, 8, func(b []byte) (start, end int64) {
		start, end = long(b), long(b)+size
		if end < 0 {
			end = math.MaxInt64
		}
		return start, end
	}), nil
}

func long(b []byte) int64 { return int64(binary.BigEndian.Uint64(b)) }

// windowed formats a windowed Kafka Streams key, whose last bytes identify the window, as [KEY@START/END].
func windowed(inner deserializer, size int, window func([]byte) (start, end int64)) deserializer {
	return func(r *kgo.Record, b []byte) ([]byte, error) {
		if len(b) < size {
			return nil, fmt.Errorf("a key of %d bytes is too short for a windowed key", len(b))
		}
		key, err := inner(r, b[:len(b)-size])
		start, end := window(b[len(b)-size:])
		return fmt.Appendf(nil, "[%s@%d/%d]", key, start, end), err
	}
}

// plainDeserializer returns a built-in Kafka deserializer, given its class name or the class name of its Serde.
func plainDeserializer(class string) (deserializer, error) {
	name := strings.TrimSuffix(strings.TrimSuffix(className(class), "Deserializer"), "Serde")
	sized := func(size int, show func([]byte) string) (deserializer, error) {
		return func(_ *kgo.Record, b []byte) ([]byte, error) {
			if size > 0 && len(b) != size {
				return nil, fmt.Errorf("Size of data received by %sDeserializer is not %d", name, size)
			}
			return []byte(show(b)), nil
		}, nil
	}
	switch name {
	case "", "String", "UUID", "ByteArray", "ByteBuffer":
		return func(_ *kgo.Record, b []byte) ([]byte, error) { return b, nil }, nil
	case "Bytes":
		return sized(0, escapedBytes)
	case "Boolean":
		return func(_ *kgo.Record, b []byte) ([]byte, error) {
			if len(b) != 1 || b[0] > 1 {
				return nil, fmt.Errorf("Unexpected bytes received by BooleanDeserializer: %.16x", b)
			}
			return strconv.AppendBool(nil, b[0] == 1), nil
		}, nil
	case "Short":
		return sized(2, func(b []byte) string { return fmt.Sprint(int16(binary.BigEndian.Uint16(b))) })
	case "Integer":
		return sized(4, func(b []byte) string { return fmt.Sprint(int32(binary.BigEndian.Uint32(b))) })
	case "Long":
		return sized(8, func(b []byte) string { return fmt.Sprint(long(b)) })
	case "Float":
		return sized(4, func(b []byte) string {
			return javaNumber(float64(math.Float32frombits(binary.BigEndian.Uint32(b))), 32)
		})
	case "Double":
		return sized(8, func(b []byte) string { return javaDouble(math.Float64frombits(binary.BigEndian.Uint64(b))) })
	}
	return nil, fmt.Errorf("unsupported deserializer %s: kbroker doesn't run Java classes. Use one of Kafka's built-in "+
		"deserializers, such as LongDeserializer", class)
}

// escapedBytes escapes every byte other than printable ASCII as \xNN.
func escapedBytes(b []byte) string {
	var s strings.Builder
	for _, c := range b {
		if c < ' ' || c > '~' || c == '\\' {
			fmt.Fprintf(&s, `\x%02X`, c)
		} else {
			s.WriteByte(c)
		}
	}
	return s.String()
}

func javaDouble(f float64) string { return javaNumber(f, 64) }

// javaNumber formats a float or double like Java: 1000.0, 0.5, 1.0E7.
func javaNumber(f float64, bits int) string {
	if math.IsInf(f, 0) || math.IsNaN(f) {
		return strings.NewReplacer("+Inf", "Infinity", "Inf", "Infinity").Replace(fmt.Sprint(f))
	}
	digits, suffix := strconv.FormatFloat(f, 'f', -1, bits), ""
	if size := math.Abs(f); size != 0 && (size >= 1e7 || size < 1e-3) {
		var exponent string
		digits, exponent, _ = strings.Cut(strconv.FormatFloat(f, 'E', -1, bits), "E")
		n, _ := strconv.Atoi(exponent)
		suffix = "E" + strconv.Itoa(n)
	}
	if !strings.Contains(digits, ".") {
		digits += ".0"
	}
	return digits + suffix
}
