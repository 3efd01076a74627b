package message

import "reflect"

// LargerThan reports whether the approximate size of m exceeds the given number of bytes. It doesn't allocate, and
// stops counting at the limit.
func LargerThan(m Message, bytes int) bool { return subtractSize(reflect.ValueOf(m).Elem(), bytes) < 0 }

// subtractSize subtracts the size of v from a byte budget, and returns the remaining budget. It stops early once the
// budget is negative.
func subtractSize(v reflect.Value, left int) int {
	switch v.Kind() {
	case reflect.Struct:
		for _, f := range fieldsOf(v.Type()) {
			if left < 0 {
				break
			}
			left = subtractSize(v.Field(f.index), left)
		}
		return left
	case reflect.Pointer:
		if v.IsNil() {
			return left - 1
		}
		return subtractSize(v.Elem(), left)
	case reflect.String:
		return left - 2 - v.Len()
	case reflect.Slice:
		if v.Type() == bytesType {
			return left - 4 - v.Len()
		}
		for i := 0; i < v.Len() && left >= 0; i++ {
			left = subtractSize(v.Index(i), left)
		}
		return left - 4
	}
	return left - int(v.Type().Size())
}
