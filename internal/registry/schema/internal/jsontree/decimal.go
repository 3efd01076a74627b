package jsontree

import (
	"cmp"
	"math/big"
	"strconv"
	"strings"
)

// maxExponent caps exponents, so that sums of exponents cannot overflow.
const maxExponent = 1 << 40

// Decimal is a number's exact value: Digits times ten to the power of Exponent. Equal numbers are equal structs, and
// the cost of an operation does not grow with the exponent.
type Decimal struct {
	Negative bool
	// Digits has no leading or trailing zeros, and is empty for 0.
	Digits   string
	Exponent int64
}

// DecimalOf returns the value of a JSON number's literal.
func DecimalOf(literal string) Decimal {
	var d Decimal
	literal, d.Negative = strings.CutPrefix(literal, "-")
	if i := strings.IndexAny(literal, "eE"); i >= 0 {
		exponent, _ := strconv.ParseInt(literal[i+1:], 10, 64) // an out-of-range exponent is clamped
		literal, d.Exponent = literal[:i], max(-maxExponent, min(exponent, maxExponent))
	}
	whole, fraction, _ := strings.Cut(literal, ".")
	digits := strings.TrimLeft(whole+fraction, "0")
	if d.Digits = strings.TrimRight(digits, "0"); d.Digits == "" {
		return Decimal{}
	}
	d.Exponent += int64(len(digits) - len(d.Digits) - len(fraction))
	return d
}

// String returns a JSON literal that is the same for equal numbers.
func (d Decimal) String() string {
	if d.Digits == "" {
		return "0"
	}
	s := d.Digits + "e" + strconv.FormatInt(d.Exponent, 10)
	if d.Negative {
		return "-" + s
	}
	return s
}

// Sign returns -1, 0 or 1.
func (d Decimal) Sign() int {
	if d.Negative {
		return -1
	}
	return min(len(d.Digits), 1)
}

// Compare returns -1, 0 or 1 as d is less than, equal to or greater than e.
func (d Decimal) Compare(e Decimal) int {
	if d.Sign() != e.Sign() {
		return cmp.Compare(d.Sign(), e.Sign())
	}
	return d.Sign() * cmp.Or(cmp.Compare(d.magnitude(), e.magnitude()), strings.Compare(d.Digits, e.Digits))
}

// magnitude is the number of digits before the decimal point.
func (d Decimal) magnitude() int64 { return int64(len(d.Digits)) + d.Exponent }

// IsWhole reports whether d has no fraction.
func (d Decimal) IsWhole() bool { return d.Exponent >= 0 }

// Scaled returns d times ten to the power of scale, if that is a whole number of at most maxDigits digits.
func (d Decimal) Scaled(scale, maxDigits int) (*big.Int, bool) {
	if d.Digits == "" {
		return new(big.Int), true
	}
	d.Exponent += int64(scale)
	if !d.IsWhole() || d.magnitude() > int64(maxDigits) {
		return nil, false
	}
	n, ok := new(big.Int).SetString(d.Digits+strings.Repeat("0", int(d.Exponent)), 10)
	if ok && d.Negative {
		n.Neg(n)
	}
	return n, ok
}

// IsMultipleOf reports whether d is an integer multiple of e, which must not be 0.
func (d Decimal) IsMultipleOf(e Decimal) bool {
	if d.Digits == "" {
		return true
	}
	// With a lower exponent, d could be a multiple of e only if its digits ended in 0, and Digits has no trailing zeros.
	if d.Exponent < e.Exponent {
		return false
	}
	// Limit the zeros that are appended to d's digits. Each zero adds one factor of 2 and one of 5, and e's digits have
	// fewer than four of either factor per digit, so further zeros don't change the result.
	zeros := min(d.Exponent-e.Exponent, 4*int64(len(e.Digits)))
	a, _ := new(big.Int).SetString(d.Digits+strings.Repeat("0", int(zeros)), 10)
	b, _ := new(big.Int).SetString(e.Digits, 10)
	return a.Rem(a, b).Sign() == 0
}
