package config

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestBackups_that_other_machines_could_take_without_authentication_stop_the_start(t *testing.T) {
	const (
		sasl         = "--listen=SASL_PLAINTEXT://:9092 --http=:9644 --backups=on "
		certificates = "--listen=SSL://:9092 --http=10.0.0.1:9644 --backups=on --set=ssl.client.auth="
	)
	for args, fails := range map[string]bool{
		sasl:                          true,
		sasl + "--profile=production": true,
		certificates + "required":     true,

		certificates + "requested":                                 false,
		certificates + "required --user=a:b":                       false,
		sasl + "--user=a:b":                                        false,
		sasl + "--set=authorizer.class.name=" + standardAuthorizer: false,
		sasl + "--control=on":                                      false,
		sasl + "--http=localhost:9644":                             false,
		sasl + "--http=off":                                        false,
		sasl + "--backups=off":                                     false,
		"--listen=:9092 --http=:9644 --backups=on --set=ssl.client.auth=required": false,
	} {
		err := mustLoad(t, given{args: strings.Fields(args)}).StartRefusal
		if fails {
			expect.ErrorContains(t, args, err, "could take a backup of all records. Pass --user")
		} else if err != nil {
			t.Errorf("%s: %v", args, err)
		}
	}
}

func TestRemoteAccess_of_a_dedicated_controller_is_not_restricted(t *testing.T) {
	cfg := mustLoad(t, kraftNode("1", "controller", "1@localhost:9093", "CONTROLLER://localhost:9093",
		"KBROKER_HTTP=:9644"))
	expect.Equal(t, "the access to /config", cfg.RemoteAccess[APIWithoutFlag], RemoteAccess{})
}

func TestRemoteAccess_to_the_registry_needs_a_flag_that_asks_for_more_than_loopback(t *testing.T) {
	for flag, served := range map[string]bool{"--registry=on": true, "--registry=:8081": true,
		"--registry=localhost:8081": false, "--registry-listen=:8081": false} {
		access := mustLoad(t, given{args: []string{"--http=:9644", flag}}).RemoteAccess[APIRegistry]
		expect.Equal(t, "whether other machines are served with "+flag, access.Rejection == "", served)
	}
}
