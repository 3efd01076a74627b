package kafkaclient

import (
	"fmt"
	"io"
	"os"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
)

// maxProperties is the maximum size of a properties file.
const maxProperties = 1 << 20

// ReadText reads a file of at most limit bytes, in any common text encoding. The file may be a pipe, such as a shell's
// <(...).
func ReadText(file string, limit int64) (string, error) {
	path, err := config.Path(file)
	if err != nil {
		return "", err
	}
	content, err := ReadFile(path, limit)
	if err != nil {
		return "", err
	}
	decoded, err := text.Decode(content)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return decoded, nil
}

// ReadFile reads a file of up to limit bytes.
func ReadFile(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, limit+1))
	if int64(len(content)) > limit {
		return nil, fmt.Errorf("%s is larger than %d MiB", path, limit>>20)
	}
	return content, err
}

// ReadProperties reads a client properties file, such as the one given by --command-config, and resolves its
// config.providers. Errors contain no values, which may be secret.
func ReadProperties(file string) (map[string]string, error) {
	properties, err := ReadSettings(file)
	if err != nil {
		return nil, err
	}
	if err := config.ResolveProviders(properties); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return properties, nil
}

// ReadSettings reads a properties file without resolving config providers, so that the broker can resolve them later.
func ReadSettings(file string) (map[string]string, error) {
	decoded, err := ReadText(file, maxProperties)
	if err != nil {
		return nil, err
	}
	return parseProperties(file, decoded)
}

func parseProperties(file, content string) (map[string]string, error) {
	list, err := text.ParseProperties(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	properties := map[string]string{}
	for _, p := range list {
		properties[p.Key] = p.Value
	}
	return properties, nil
}
