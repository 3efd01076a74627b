package config

import (
	"math"
	"strconv"
	"strings"
)

// lenientValue normalizes an unambiguous value that Kafka would reject. Examples are a value that still has its quotes
// because no shell processed it, "yes" instead of "true", "GZIP" instead of "gzip", a number written as 7d, 1GiB or
// 1_000_000, and a list with a trailing comma. It applies to the startup configuration only. Values from clients are
// validated as in Kafka.
func (k *Key) lenientValue(value string) (string, bool) {
	plain := unquote(value)
	switch k.Type {
	case TypeBoolean:
		plain = normalizeBool(plain)
	case TypeInt, TypeShort, TypeLong:
		plain, _ = ExpandUnit(k.Name, normalizeInteger(plain)) // after an error, the check below fails
	case TypeList:
		plain = strings.Join(listEntries(plain, k.rule().oneOf), ",")
	case TypeString:
		plain = matchCase(plain, k.rule().oneOf)
	case TypeDouble, TypeClass, TypePassword:
	}
	return plain, k.Check(plain) == nil
}

// listEntries returns the entries of a list, without quotes and without empty entries.
func listEntries(value string, allowed []string) (list []string) {
	for _, entry := range SplitList(value) {
		if entry = unquote(entry); entry != "" {
			list = append(list, matchCase(entry, allowed))
		}
	}
	return list
}

// matchCase returns the allowed value that equals s, ignoring case. If there is none, it returns s.
func matchCase(s string, allowed []string) string {
	for _, a := range allowed {
		if strings.EqualFold(s, a) {
			return a
		}
	}
	return s
}

// normalizeBool normalizes the common spellings of booleans to "true" and "false". Other values are unchanged.
func normalizeBool(s string) string {
	switch strings.ToLower(s) {
	case "yes", "on", "1", "y", "t":
		return "true"
	case "no", "off", "0", "n", "f":
		return "false"
	}
	return s
}

// normalizeInteger writes 1_000_000, 1e6 and 0x10 as plain digits. Other values are unchanged.
func normalizeInteger(s string) string {
	if strings.Trim(s, "0123456789") == "" {
		return s
	}
	if n, err := strconv.ParseInt(s, 0, 64); err == nil {
		return strconv.FormatInt(n, 10)
	}
	if f, err := strconv.ParseFloat(s, 64); err == nil && f == math.Trunc(f) && math.Abs(f) < 1<<53 {
		return strconv.FormatInt(int64(f), 10)
	}
	return s
}
