package jsontree

import (
	"fmt"
	"strconv"
)

// doubleDigits is the number of significant digits that is enough to identify any double uniquely. C's printf("%.17g")
// prints that many.
const doubleDigits = 17

// CheckFloat returns an error if storing a number as a float of 32 or 64 bits would change it. The number counts as
// unchanged if it equals the stored value printed in one of three usual ways: in its shortest form, in the shortest
// form of a double, or with doubleDigits digits.
func CheckFloat(literal string, bits int) error {
	name := map[int]string{32: "float", 64: "double"}[bits]
	f, err := strconv.ParseFloat(literal, bits)
	if err != nil {
		return fmt.Errorf("%s is out of range for a %s", Excerpt(literal), name)
	}
	typed := DecimalOf(literal)
	printsAs := func(precision, bits int) bool {
		return DecimalOf(strconv.FormatFloat(f, 'e', precision, bits)) == typed
	}
	if printsAs(-1, bits) || printsAs(-1, 64) || printsAs(max(len(typed.Digits), doubleDigits)-1, 64) {
		return nil
	}
	return fmt.Errorf("%s has more precision than a %s can store and would be read back as %s", Excerpt(literal), name,
		strconv.FormatFloat(f, 'g', -1, bits))
}
