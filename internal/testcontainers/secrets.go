package testcontainers

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testcontainers/shell"
)

// secretsDirectory is where Apache's and Confluent's images have the files that variables name without a directory.
// They read no other file there.
const secretsDirectory = "/etc/kafka/secrets/"

// errNoFile is fs.ErrNotExist, with a text that says where the file is missing.
var errNoFile error = noFileError{}

type noFileError struct{}

func (noFileError) Error() string { return "the container has no such file" }
func (noFileError) Unwrap() error { return fs.ErrNotExist }

// secrets are the variables of a container that name its JAAS file, its key stores and their password files. The broker
// reads those from the container's files.
type secrets struct {
	// variables are for the broker, as NAME=VALUE.
	variables []string
	// passwordFiles has the path for each variable whose value is in a file.
	passwordFiles map[string]string
}

// splitSecrets separates the secrets from a container's other variables.
func splitSecrets(entries []string) (s secrets, others []string) {
	s.passwordFiles = map[string]string{}
	var fromFilenames []string // as in the images, they override a location
	for _, entry := range entries {
		name, value, _ := strings.Cut(entry, "=")
		options, namesJAASFile := config.HideJAASFile(value)
		isLocation := strings.HasPrefix(name, "KAFKA_") && (strings.HasSuffix(propertyOf(name), ".ssl.keystore.location") ||
			strings.HasSuffix(propertyOf(name), ".ssl.truststore.location"))
		isJavaOptions := strings.HasSuffix(name, "_OPTS") || strings.HasSuffix(name, "_OPTIONS") || name == "EXTRA_ARGS"

		switch {
		case strings.TrimSpace(value) == "" || strings.Contains(value, "${"):
			others = append(others, entry)
		case namesJAASFile && isJavaOptions:
			s.variables = append(s.variables, name+"="+options)
		case isLocation:
			s.variables = append(s.variables, entry)
		case name == "KAFKA_SSL_KEYSTORE_FILENAME", name == "KAFKA_SSL_TRUSTSTORE_FILENAME":
			fromFilenames = append(fromFilenames, strings.Replace(name, "FILENAME", "LOCATION=", 1)+secretsDirectory+value)
		case name == "KAFKA_SSL_KEYSTORE_CREDENTIALS", name == "KAFKA_SSL_KEY_CREDENTIALS",
			name == "KAFKA_SSL_TRUSTSTORE_CREDENTIALS":
			s.passwordFiles[strings.Replace(name, "CREDENTIALS", "PASSWORD", 1)] = secretsDirectory + value
		default:
			others = append(others, entry)
		}
	}
	s.variables = append(s.variables, fromFilenames...)
	return s, others
}

// withPasswords returns the variables for the broker. It skips a missing password file, as the images do for a store
// that isn't needed. The broker reports a password that it lacks.
func (s secrets) withPasswords(read func(name string) ([]byte, error)) ([]string, error) {
	variables := slices.Clone(s.variables)
	for name, file := range s.passwordFiles {
		content, err := read(file)
		if err != nil {
			continue
		}
		if strings.Contains(string(content), "${") {
			return nil, fmt.Errorf("its file %s uses a config provider", file)
		}
		variables = append(variables, name+"="+strings.TrimRight(string(content), "\r\n"))
	}
	return variables, nil
}

// include reports whether a file is one that the broker reads, or that the image would ignore.
func (s secrets) include(file string) bool {
	return strings.HasPrefix(file, secretsDirectory) || slices.ContainsFunc(s.variables, func(variable string) bool {
		return slices.Contains(strings.FieldsFunc(variable, func(r rune) bool {
			return strings.ContainsRune("=:\"' \t\n", r)
		}), file)
	})
}

// fileReader returns the function with which a broker reads its container's files.
func fileReader(files *shell.Files, directory string) func(name string) ([]byte, error) {
	return func(name string) ([]byte, error) {
		if !path.IsAbs(name) {
			name = path.Join("/", directory, name)
		}
		content, err := files.Read(path.Clean(name))
		if err != nil {
			return nil, errNoFile
		}
		return content, nil
	}
}
