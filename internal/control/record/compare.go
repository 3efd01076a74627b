package record

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/internal/base/jsontext"
)

// isUnedited reports whether shown is the JSON document original, possibly rewritten by a tool such as jq. Such a tool
// changes spacing, escapes and the order of fields, and prints a number as the nearest double.
func isUnedited(original, shown []byte) bool { return isEquivalent(original, shown, isRoundingOf) }

// isEqual is like isUnedited, but numbers must have the same value.
func isEqual(a, b []byte) bool { return isEquivalent(a, b, hasSameValue) }

func isEquivalent(original, shown []byte, sameNumber func(original, shown json.Number) bool) bool {
	return bytes.Equal(original, shown) || jsontext.Equal(original, shown, sameNumber)
}

func hasSameValue(a, b json.Number) bool { return a == b || canonical(a) == canonical(b) }

// isRoundingOf doesn't compare doubles, because that would hide an edit of the last digits of a long ID.
func isRoundingOf(original, shown json.Number) bool {
	return original == shown || rounded(original) == canonical(shown) || hasSameValue(original, shown)
}

// rounded returns the canonical spelling of the shortest form of the double that is nearest to a number.
func rounded(n json.Number) string {
	nearest, _ := n.Float64() // a number that is too large is infinite, and jq prints the largest double for it
	nearest = max(min(nearest, math.MaxFloat64), -math.MaxFloat64)
	return canonical(json.Number(strconv.FormatFloat(nearest, 'e', -1, 64)))
}

// maxExactInteger is 2^53. jq 1.6 rounds a larger integer, or prints it with an exponent.
const maxExactInteger = 1 << 53

// losesDigits reports whether a valid document has a number that doesn't survive a tool that reads it as a double.
func losesDigits(document []byte) bool {
	for literal := range jsontext.Numbers(document) {
		if len(literal) <= ExactDigits && !bytes.ContainsAny(literal, "eE") {
			continue
		}
		n := json.Number(literal)
		nearest, _ := n.Float64()
		isLargeInteger := !bytes.ContainsAny(literal, ".eE") && math.Abs(nearest) > maxExactInteger
		if isLargeInteger || rounded(n) != canonical(n) {
			return true
		}
	}
	return false
}

// canonical returns one spelling for each value of a number.
func canonical(n json.Number) string {
	mantissa, power, hasExponent := strings.Cut(string(n), "e")
	if !hasExponent {
		mantissa, power, _ = strings.Cut(string(n), "E")
	}
	unsigned := strings.TrimPrefix(mantissa, "-")
	whole, fraction, _ := strings.Cut(unsigned, ".")
	digits := strings.TrimLeft(whole+fraction, "0")
	if digits == "" {
		return "0"
	}
	exponent, _ := strconv.Atoi(cmp.Or(power, "0"))
	sign := mantissa[:len(mantissa)-len(unsigned)]
	return sign + strings.TrimRight(digits, "0") + "e" + strconv.Itoa(exponent+len(digits)-len(fraction))
}

// restoreDigits returns shown, with the digits of original in each number that a tool has only rounded. It fails if an
// edit has moved a number, and several numbers of the original are rounded to it.
func restoreDigits(original, shown []byte) ([]byte, error) {
	if !hasLongNumber(original) || !jsontext.Valid(shown) {
		return shown, nil
	}
	var tree any
	d := json.NewDecoder(bytes.NewReader(original))
	d.UseNumber()
	_ = d.Decode(&tree) // a schema has written it

	r := restorer{originals: map[roundedNumber][]json.Number{}}
	r.collect("", tree)
	r.write("", tree, bytes.TrimSpace(shown))
	return r.out, r.err
}

// ExactDigits is how many digits of a number survive the conversion to a double.
const ExactDigits = 15

// hasLongNumber is a quick test that is true if rounding changes the digits of a number in a document.
func hasLongNumber(document []byte) bool {
	digits := 0
	for _, c := range document {
		if c >= '0' && c <= '9' {
			digits++
		} else if c != '.' {
			digits = 0
		}
		if digits > ExactDigits {
			return true
		}
	}
	return false
}

// roundedNumber is a rounded number at a path. All elements of an array have the same path.
type roundedNumber struct{ path, rounded string }

type restorer struct {
	// originals holds up to two numbers with different values, which is enough to know that there are several.
	originals map[roundedNumber][]json.Number
	out       []byte
	err       error
}

func (r *restorer) collect(path string, original any) {
	switch v := original.(type) {
	case map[string]any:
		for name, member := range v {
			r.collect(path+"."+name, member)
		}
	case []any:
		for _, element := range v {
			r.collect(path+".", element)
		}
	case json.Number:
		key := roundedNumber{path, rounded(v)}
		if known := r.originals[key]; len(known) == 0 || (len(known) == 1 && !hasSameValue(known[0], v)) {
			r.originals[key] = append(known, v)
		}
	}
}

// write appends shown. original is the value that was in its place, or nil if that is unknown.
func (r *restorer) write(path string, original any, shown []byte) {
	if !isDocument(shown) {
		r.out = append(r.out, r.scalar(path, original, shown)...)
		return
	}
	fields, _ := original.(map[string]any)
	elements := elementsInPlace(original, shown)
	written, index := 0, 0
	for m := range jsontext.Members(shown) {
		before := fields[m.Name]
		if elements != nil {
			before = elements[index]
		}
		r.out = append(r.out, shown[written:m.Offset]...)
		r.write(path+"."+m.Name, before, m.Value)
		written = m.Offset + len(m.Value)
		index++
	}
	r.out = append(r.out, shown[written:]...)
}

// elementsInPlace returns the elements of an original array, or nil if an edit may have moved them.
func elementsInPlace(original any, shown []byte) []any {
	before, isArray := original.([]any)
	if !isArray {
		return nil
	}
	if shown[0] != '[' {
		return nil
	}
	count, edited := 0, 0
	for m := range jsontext.Members(shown) {
		if count < len(before) {
			if text, err := json.Marshal(before[count]); err != nil || !isUnedited(text, m.Value) {
				edited++
			}
		}
		count++
	}
	if count != len(before) || edited > 1 {
		return nil
	}
	return before
}

func (r *restorer) scalar(path string, original any, shown []byte) []byte {
	if !jsontext.IsNumber(shown) {
		return shown
	}
	number := json.Number(shown)
	candidates := r.originals[roundedNumber{path, canonical(number)}]
	if inPlace, ok := original.(json.Number); ok && isRoundingOf(inPlace, number) {
		candidates = []json.Number{inPlace}
	}
	switch {
	case len(candidates) > 1:
		r.err = fmt.Errorf("has the number %.50s in an edited list, where it may be a rounded %.50s or %.50s", number,
			candidates[0], candidates[1])
	case len(candidates) == 1 && !hasSameValue(candidates[0], number):
		return []byte(candidates[0])
	}
	return shown
}
