// Package driver implements the commands of package oldlogs for Go clients. A process hosts one consumer or producer,
// so that a client's panic fails only one case.
package driver

import (
	"bufio"
	"fmt"
	"os"
	"strconv"
	"strings"
)

// Session is a consumer or a producer, with the arguments of the command that has started it.
type Session struct {
	ID, Server, Topic string

	Offset        int64
	FetchBytes    int32
	ReadCommitted bool

	Idempotent, Transactional bool
}

// Record reports a consumed record. Unprintable bytes are escaped.
func (s Session) Record(offset int64, key, value []byte) {
	fmt.Println(s.ID, "record", offset, strings.Trim(strconv.Quote(string(key)+" "+string(value)), `"`))
}

// Check reports an error, if there is one, and exits.
func (s Session) Check(err error) {
	if err != nil {
		fmt.Printf("%s error %q\n", s.ID, err)
		os.Exit(1)
	}
}

// Main runs commands until the session is stopped. produce returns the function that sends a record.
func Main(consume func(Session), produce func(Session) func(key []byte)) {
	var send func([]byte)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.SplitN(lines.Text(), " ", 3)
		s := Session{ID: words[0]}
		switch words[1] {
		case "consume":
			var isolation string
			_, err := fmt.Sscan(words[2], &s.Server, &s.Topic, &s.Offset, &s.FetchBytes, &isolation)
			s.Check(err)
			s.ReadCommitted = isolation == "read_committed"
			go consume(s)
		case "produce":
			var mode string
			_, err := fmt.Sscan(words[2], &s.Server, &s.Topic, &mode)
			s.Check(err)
			s.Idempotent = mode != "plain"
			s.Transactional = mode == "transactional"
			send = produce(s)
		case "send":
			send([]byte(words[2]))
			fmt.Println(s.ID, "sent")
		case "stop":
			return
		}
	}
}
