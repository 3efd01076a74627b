package native

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"
	"golang.org/x/text/encoding"
	"golang.org/x/text/transform"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// maxPasswordInputBytes limits the input that a password is read from.
const maxPasswordInputBytes = 1 << 20

var errPasswordEncoding = errors.New("it isn't valid UTF-8, so clients couldn't log in with it. Convert it to UTF-8")

// readPassword reads a user's new password from a file, or else from standard input. Errors never contain it.
func (s *Session) readPassword(ctx context.Context, user, file string) (string, error) {
	source := "--password-file"
	isTyped := false
	var input string
	var err error
	switch {
	case file != "":
		input, err = kafkaclient.ReadText(file, maxPasswordInputBytes)
	case kafkaclient.IsTerminal(s.In):
		source, isTyped = "the terminal", true
		input, err = s.promptTwice(ctx, user, s.In.(*os.File))
	default:
		source = "standard input"
		input, err = readInput(kafkaclient.Input(ctx, s.In))
	}
	if err == nil && !utf8.ValidString(input) {
		err = errPasswordEncoding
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
	case strings.HasSuffix(password, " ") && !isTyped: // as after "echo secret | ..." in cmd.exe
		return "", fmt.Errorf("the password from %s ends in a space. Remove it. If it is part of the password, type "+
			"the password at the command's prompt, which accepts it", source)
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
	// The line editor would drop invalid bytes.
	keys := transform.NewReader(kafkaclient.Input(ctx, terminal), encoding.UTF8Validator)
	lines := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{keys, s.Err}, "")

	var entries [2]string
	for i, prompt := range []string{"New password for " + text.Printable(user) + ": ", "Repeat the password: "} {
		if entries[i], err = lines.ReadPassword(prompt); err != nil {
			fmt.Fprint(s.Err, "\r\n")
			if errors.Is(err, encoding.ErrInvalidUTF8) {
				return "", errPasswordEncoding
			}
			return "", errors.New("the input was canceled")
		}
	}
	if entries[0] != entries[1] {
		return "", errors.New("the two entries differ")
	}
	return entries[0], nil
}
