package setup

import (
	"fmt"
	"io"
	"runtime"
	"strings"
)

// maxYAMLValues limits the keys and values of a YAML file. The library builds a tree of a whole document, with about
// 180 bytes for each, so the file's size alone doesn't keep that below 2 GiB.
const maxYAMLValues = 8_000_000

var errTooManyValues = fmt.Errorf("the YAML has more than %d million keys and values. Move its records to a file with "+
	"one JSON record per line", maxYAMLValues/1_000_000)

// The runtime lets as much garbage accumulate as there is live data. That is too much beside a tree of more than
// largeTreeValues, so garbage is then collected after every valuesPerCollection values that are parsed or converted.
const (
	largeTreeValues     = 3_000_000
	valuesPerCollection = 500_000
)

// collectingReader collects garbage each time that interval bytes have been read.
type collectingReader struct {
	in             io.Reader
	interval, read int
}

func (r *collectingReader) Read(p []byte) (int, error) {
	if r.read >= r.interval {
		r.read = 0
		runtime.GC()
	}
	n, err := r.in.Read(p)
	r.read += n
	return n, err
}

// estimateYAMLValues counts the keys and values of a file without parsing it, by the punctuation that introduces them.
// It also counts such punctuation in strings and comments.
func estimateYAMLValues(content string) (values int) {
	// commentValues is how many values take as much memory as the library needs for a comment.
	const commentValues = 5

	var brackets []byte // those that are open
	// inBareKey is set in an entry of {...} until its colon. Without a colon, it is still a key and a null value.
	inBareKey := false
	for i := range len(content) {
		endsWord := i+1 == len(content) || content[i+1] <= ' '
		followsWord := i > 0 && !strings.Contains(" \t\r\n\"'[]{},:", content[i-1:i])

		switch c := content[i]; c {
		case '-':
			if endsWord {
				values++
			}
		case '#':
			if !followsWord {
				values += commentValues
			}
		case ':', '?':
			if isText := followsWord && !endsWord; isText { // as in 12:30
				continue
			}
			if !inBareKey {
				values += 2
			}
			inBareKey = false
		case '[', '{', ',':
			if c != ',' {
				brackets = append(brackets, c)
			}
			if len(brackets) == 0 {
				continue
			}
			values++
			if inBareKey = brackets[len(brackets)-1] == '{'; inBareKey {
				values++
			}
		case ']', '}':
			brackets = brackets[:max(0, len(brackets)-1)]
			inBareKey = false
		}
	}
	return values
}
