package connection

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/config"
)

// Kind says which addresses are a command's own.
type Kind int

const (
	// KafkaClient is a command that connects to the Kafka listeners, and may then use a registry.
	KafkaClient Kind = iota
	// RegistryClient is a command that uses only a schema registry.
	RegistryClient
	// Operations is a command that finds the HTTP port from a broker's settings.
	Operations
	// HealthCheck is about the broker beside the command, so it never uses the saved connection.
	HealthCheck
)

// ExecURLVariable is set inside kbroker exec, where no command uses the saved connection.
const ExecURLVariable = "KBROKER_EXEC_URL"

// addressVariable is an environment variable that gives some commands an address.
type addressVariable struct {
	name   string
	readBy []Kind
	// isAddress reports whether a value that isn't empty names a broker. If it is nil, every value does.
	isAddress func(value string) bool
}

// addressVariables lists them all. While one has an address, no command uses the saved connection: otherwise two
// commands in one shell could reach different clusters.
var addressVariables = []addressVariable{
	{BrokersVariable, []Kind{KafkaClient}, nil},
	{RegistryVariable, []Kind{RegistryClient}, nil},
	{"KBROKER_HTTP", []Kind{RegistryClient, Operations}, listensAtHost},
	{"KBROKER_REGISTRY", []Kind{RegistryClient}, listensAtHost},
	{"KBROKER_LISTEN", []Kind{Operations}, listensAtHost},
	{"KBROKER_CONFIG", []Kind{Operations}, nil},
	// Like the broker, the operations commands can read a setting's value from a file.
	{"KBROKER_HTTP_FILE", []Kind{Operations}, nil},
	{"KBROKER_LISTEN_FILE", []Kind{Operations}, nil},
	{"KBROKER_CONFIG_FILE", []Kind{Operations}, nil},
}

func (v addressVariable) hasAddress() bool {
	value := os.Getenv(v.name)
	return value != "" && (v.isAddress == nil || v.isAddress(value))
}

// listensAtHost reports whether a list of listen addresses names a host. A wildcard, as in the container image, says
// only where a broker would listen. A word such as off is no address.
func listensAtHost(list string) bool {
	return slices.ContainsFunc(config.SplitList(strings.Trim(list, `"'`)), func(address string) bool {
		if _, rest, hasScheme := strings.Cut(address, "://"); hasScheme {
			address = rest
		}
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			return !config.IsOnOrOff(address) // a mistyped address must not lead to another cluster
		}
		return host != "" && !net.ParseIP(host).IsUnspecified()
	})
}

var (
	// operationsAddressFlags tell an operations command which broker is meant.
	operationsAddressFlags = []string{"http", "listen", "config", "command-config"}
	// connectionFlags say where a command connects, or as whom.
	connectionFlags = append([]string{"broker", "registry-url", "client-config", "user", "user-file", "mechanism",
		"tls-ca"}, operationsAddressFlags...)
)

// savedPath returns the file of the saved connection, or "" if the command has its own address or there is no such
// file. It returns an error if the user may mean another cluster, or another login.
func (f *Flags) savedPath(kind Kind) (string, error) {
	path := os.Getenv(ClientConfigVariable)
	isIgnored := kind == HealthCheck || os.Getenv(ExecURLVariable) != ""
	if path == "" || isIgnored || f.hasOwnAddress(kind) {
		return "", nil
	}

	if i := slices.IndexFunc(addressVariables, addressVariable.hasAddress); i >= 0 {
		return "", fmt.Errorf("both %s and %s are set, and they may name different clusters. Unset one of them",
			ClientConfigVariable, addressVariables[i].name)
	}
	for _, flag := range f.given(connectionFlags) {
		if flag.Value.String() == "" {
			return "", fmt.Errorf("--%s is empty, so the command would use the connection in %s. Give the flag a value, "+
				"or omit it", flag.Name, ClientConfigVariable)
		}
	}
	if f.HTTP != "" {
		return "", fmt.Errorf("--http names only the registry, and %s may name another cluster. Omit --http, or add "+
			"--broker", ClientConfigVariable)
	}
	return path, nil
}

// hasOwnAddress reports whether a flag, or a variable that the command reads, says where it connects.
func (f *Flags) hasOwnAddress(kind Kind) bool {
	for _, v := range addressVariables {
		if slices.Contains(v.readBy, kind) && v.hasAddress() {
			return true
		}
	}
	switch kind {
	case KafkaClient:
		return f.Brokers != ""
	case RegistryClient:
		return f.HTTP != "" || f.RegistryURL != ""
	default:
		hasValue := func(flag *pflag.Flag) bool { return flag.Value.String() != "" }
		return f.HTTP != "" || slices.ContainsFunc(f.given(operationsAddressFlags), hasValue)
	}
}

// given returns those of the named flags that the command line has.
func (f *Flags) given(names []string) (flags []*pflag.Flag) {
	if f.CommandLine == nil {
		return nil
	}
	f.CommandLine.Visit(func(flag *pflag.Flag) {
		if slices.Contains(names, flag.Name) {
			flags = append(flags, flag)
		}
	})
	return flags
}
