package kafkaclient

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The JAAS options that are accepted. A name that ends in * is a prefix. Any other option is an error, because ignoring
// it could authenticate the client as somebody else.
var (
	// The unsecuredValidator options configure only the broker's side of the login module.
	oauthOptions = []string{"clientId", "clientSecret", "scope", "extension_*", "ssl.*", "unsecuredLoginStringClaim_*",
		"unsecuredValidator*"}
	// The last three options only tune the Java library's logging and retries.
	iamOptions = []string{"awsProfileName", "awsRoleArn", "awsRoleSessionName", "awsRoleExternalId", "awsStsRegion",
		"awsRoleAccessKeyId", "awsRoleSecretAccessKey", "awsRoleSessionToken",
		"awsDebugCreds", "awsMaxRetries", "awsMaxBackOffTimeMs"}
)

func checkOptions(options map[string]string, supported []string) error {
	for _, name := range slices.Sorted(maps.Keys(options)) {
		matches := func(pattern string) bool {
			if prefix, isPrefix := strings.CutSuffix(pattern, "*"); isPrefix {
				return strings.HasPrefix(name, prefix)
			}
			return name == pattern
		}
		if !slices.ContainsFunc(supported, matches) {
			return fmt.Errorf("%s: the option %.100s is not supported. Use only %s", jaasProperty, name,
				strings.Join(supported, ", "))
		}
	}
	return nil
}

func checkIAMOptions(options map[string]string) error {
	key, secret := options["awsRoleAccessKeyId"], options["awsRoleSecretAccessKey"]
	if key+secret+options["awsRoleSessionToken"] != "" && (key == "" || secret == "" || options["awsRoleArn"] == "") {
		return errors.New(jaasProperty + ": to assume a role with an access key, set all of awsRoleArn, " +
			"awsRoleAccessKeyId and awsRoleSecretAccessKey")
	}
	return checkOptions(options, iamOptions)
}
