package native

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// maxPasswordInputBytes limits the input that a password is read from.
const maxPasswordInputBytes = 1 << 20

// readPassword reads a user's new password from a file, or else from standard input. Errors never contain it.
func (s *Session) readPassword(ctx context.Context, user, file string) (string, error) {
	source := "--password-file"
	var input string
	var err error
	switch {
	case file != "":
		input, err = kafkaclient.ReadText(file, maxPasswordInputBytes)
	case kafkaclient.IsTerminal(s.In):
		source = "the terminal"
		input, err = s.promptTwice(ctx, user, s.In.(*os.File))
	default:
		source = "standard input"
		input, err = readInput(kafkaclient.Input(ctx, s.In))
	}
	if err != nil {
		return "", fmt.Errorf("cannot read the password from %s: %w", source, err)
	}

	password := strings.TrimRight(input, "\r\n")
	switch {
	case password == "":
		return "", fmt.Errorf("the password from %s is empty", source)
	case strings.ContainsAny(password, "\r\n"):
		return "", fmt.Errorf("%s has several lines. It must have only the password", source)
	}
	return password, nil
}

func readInput(in io.Reader) (string, error) {
	content, err := io.ReadAll(io.LimitReader(in, maxPasswordInputBytes+1))
	if err != nil {
		return "", err
	}
	if len(content) > maxPasswordInputBytes {
		return "", fmt.Errorf("it has more than %d MiB", maxPasswordInputBytes>>20)
	}
	return text.Decode(content)
}

// promptTwice reads a password without echo, and its confirmation.
func (s *Session) promptTwice(ctx context.Context, user string, terminal *os.File) (string, error) {
	descriptor := int(terminal.Fd())
	before, err := term.MakeRaw(descriptor)
	if err != nil {
		return "", err
	}
	defer func() { _ = term.Restore(descriptor, before) }() // nothing can be done if it fails
	lines := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{kafkaclient.Input(ctx, terminal), s.Err}, "")

	var entries [2]string
	for i, prompt := range []string{"New password for " + text.Printable(user) + ": ", "Repeat the password: "} {
		if entries[i], err = lines.ReadPassword(prompt); err != nil {
			fmt.Fprint(s.Err, "\r\n")
			return "", errors.New("the input was canceled")
		}
	}
	if entries[0] != entries[1] {
		return "", errors.New("the two entries differ")
	}
	return entries[0], nil
}
