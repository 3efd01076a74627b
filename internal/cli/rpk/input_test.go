package rpk

import (
	"io"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestDelimitedFields_covers_the_usual_formats(t *testing.T) {
	for format, want := range map[string]int{linesFormat: 1, `%k\t%v\n`: 2, `%t %k::%v\r\n`: 3, `%v`: 0, `%v{json}\n`: 0,
		`%k %p %v\n`: 0, `key=%k %v\n`: 0, `%k%%%v\n`: 0} {
		expect.Equal(t, "fields of "+format, len(delimitedFields(format)), want)
	}
}

// readResult is what one call of a record reader has returned.
type readResult struct {
	Topic      string
	Key, Value []byte
	Error      string
}

func readAll(read func(*kgo.Record) error) (all []readResult) {
	for {
		r := kgo.Record{Topic: "default", Key: []byte("default")}
		if err := read(&r); err != nil {
			return append(all, readResult{Error: err.Error()})
		}
		all = append(all, readResult{Topic: r.Topic, Key: r.Key, Value: r.Value})
	}
}

func FuzzRecordReader(f *testing.F) {
	long := strings.Repeat("x", inputBuffer-1)
	severalBlocks := strings.Repeat("t k:1::v\r1\tx\r\n", textBlockBytes/4)
	for _, format := range []string{linesFormat, `%k\t%v\n`, `%t %k::%v\r\n`, `%v;%k\x00`, `%k}%v\\n`, `%kü%v;`} {
		for _, input := range []string{"", "\n", "a\tb\nc\td\te", "\tv\nk\t\n", "no key\nk\tv\n", "k\tv\nrest", "k\t",
			"t a:b:::c\rd\r\n k::\r\n", "v;k\x00;\x00v;", `k}v\n`, "köüv;", " " + long[1:] + "::" + long + long + "\r\n",
			severalBlocks} {
			f.Add(format, input)
		}
	}
	f.Fuzz(func(t *testing.T, format, input string) {
		read, err := recordReader(strings.NewReader(input), format)
		if err != nil || delimitedFields(format) == nil {
			return
		}
		var in io.Reader = strings.NewReader(input)
		if strings.HasSuffix(format, `\n`) {
			in = &wholeLines{Reader: in}
		}
		library, err := kgo.NewRecordReader(in, format)
		expect.RequireNoError(t, "franz-go's reader", err)
		expect.Equal(t, "records", readAll(read), readAll(library.ReadRecordInto))
	})
}
