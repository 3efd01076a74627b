package console

import (
	"encoding/hex"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestNumbers_have_the_bytes_of_Javas_serializers(t *testing.T) {
	for _, c := range []struct{ form, text, hex string }{
		{asInteger, "53", "00000035"}, {asInteger, "-2147483648", "80000000"},
		{asLong, "9223372036854775807", "7fffffffffffffff"}, {asLong, "-1", "ffffffffffffffff"},
		{asDouble, "0.1", "3fb999999999999a"}, {asDouble, "12345678", "41678c29c0000000"},
		{asDouble, "-0", "8000000000000000"}, {asDouble, "5e-324", "0000000000000001"},
		{asDouble, "NaN", "7ff8000000000000"}, {asDouble, "-Infinity", "fff0000000000000"},
	} {
		raw := testkit.Must(typedInput{Form: c.form, Text: " " + c.text + "\n"}.bytes(nil))
		expect.Equal(t, "the bytes of "+c.text, hex.EncodeToString(raw), c.hex)
		shown := content{raw: raw}.withNumber(c.form).render().show(rowBytes, nil)
		expect.Equal(t, "the datum of "+c.hex, shown, datum{Form: c.form, Text: c.text, Bytes: len(raw)})
	}
}

func TestNumbers_are_not_rounded_or_wrapped(t *testing.T) {
	for _, c := range []struct{ form, text, want string }{
		{asInteger, "2147483648", "from -2147483648 to 2147483647"}, {asInteger, "", "whole number"},
		{asLong, "1.5", "from -9223372036854775808 to 9223372036854775807"},
		{asDouble, "9007199254740993", "read back as 9007199254740992"}, {asDouble, "1e-400", "read back as 0"},
		{asDouble, "1e400", "out of range"}, {asDouble, "12,5", "must be a number"}, {asDouble, "0x1p2", "must be a number"},
	} {
		_, err := typedInput{Form: c.form, Text: c.text}.bytes(nil)
		expect.ErrorContains(t, c.form+" "+c.text, err, c.want)
	}
	for _, text := range []string{"0.10000000000000001", "1.2345678E7", "+.50", "4.9E-324"} {
		_, err := typedInput{Form: asDouble, Text: text}.bytes(nil)
		testkit.Check(t, err)
	}
}
