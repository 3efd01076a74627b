package kafkaclient

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	franzsasl "github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/aws"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kbroker/kbroker/internal/auth/sasl"
)

const (
	jaasProperty = "sasl.jaas.config"
	// iamPackage is the Java package of aws-msk-iam-auth, whose classes appear in client properties for Amazon MSK.
	iamPackage = "software.amazon.msk.auth.iam."
)

// AWSCredentials returns the source of credentials for AWS_MSK_IAM, given the JAAS options. The default reads only
// environment variables, so that tests that embed a broker don't depend on the AWS SDK. cmd/kbroker replaces it with
// the SDK's credential chain before it creates any client.
var AWSCredentials = environmentCredentials

func environmentCredentials(options map[string]string) func(context.Context) (aws.Auth, error) {
	return func(context.Context) (aws.Auth, error) {
		if options["awsProfileName"] != "" || options["awsRoleArn"] != "" {
			return aws.Auth{}, errors.New("an in-process broker supports neither awsProfileName nor awsRoleArn. Set " +
				"AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY instead")
		}
		a := aws.Auth{AccessKey: os.Getenv("AWS_ACCESS_KEY_ID"), SecretKey: os.Getenv("AWS_SECRET_ACCESS_KEY"),
			SessionToken: os.Getenv("AWS_SESSION_TOKEN")}
		if a.AccessKey == "" || a.SecretKey == "" {
			return a, errors.New("no AWS credentials were found. Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
		}
		return a, nil
	}
}

// Password returns the user, password and mechanisms for PLAIN or SCRAM.
func (s Settings) Password() (p sasl.Password, err error) {
	if s.Credentials != nil {
		return *s.Credentials, nil
	}
	hasUser := s.Property(jaasProperty) != "" || s.Property(usernameProperty) != ""
	if !hasUser && s.Property(passwordProperty) != "" {
		return p, fmt.Errorf("%s is set, but %s isn't", passwordProperty, usernameProperty)
	}
	entries, err := sasl.ParseJAAS(s.Properties[jaasProperty])
	if err == nil {
		p, err = sasl.ClientPassword(entries[0], s.Property("sasl.mechanism"))
	}
	if err != nil {
		return p, fmt.Errorf("%s: %w", jaasProperty, err)
	}
	return p, nil
}

// Logins returns a copy of the settings for each SASL mechanism that they allow, or an error if they describe no login.
// A broker may offer both SCRAM mechanisms, and have the user's password for only one.
func (s Settings) Logins() ([]Settings, error) {
	if !s.usesPassword() {
		_, err := s.mechanisms()
		return []Settings{s}, err
	}
	password, err := s.Password()
	if err != nil {
		return nil, err
	}
	var logins []Settings
	for _, mechanism := range password.Mechanisms {
		s.Credentials = &sasl.Password{User: password.User, Password: password.Password, Mechanisms: []string{mechanism}}
		logins = append(logins, s)
	}
	return logins, nil
}

func (s Settings) usesPassword() bool {
	name := strings.ToUpper(s.Property("sasl.mechanism"))
	passwordless := name == "OAUTHBEARER" || name == "AWS_MSK_IAM"
	return s.Credentials != nil || !passwordless
}

// mechanisms returns the SASL mechanisms to try, in order.
func (s Settings) mechanisms() ([]franzsasl.Mechanism, error) {
	if s.usesPassword() {
		return s.passwordMechanisms()
	}

	var options map[string]string
	if jaas := s.Property(jaasProperty); jaas != "" {
		entries, err := sasl.ParseJAAS(jaas)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", jaasProperty, err)
		}
		options = entries[0].Options
	}

	// An MSK listener that accepts IAM tokens by OAUTHBEARER also accepts AWS_MSK_IAM.
	isIAM := strings.EqualFold(s.Property("sasl.mechanism"), "AWS_MSK_IAM")
	if isIAM || strings.HasPrefix(s.Property("sasl.login.callback.handler.class"), iamPackage) {
		if err := checkIAMOptions(options); err != nil {
			return nil, err
		}
		return []franzsasl.Mechanism{aws.ManagedStreamingIAM(s.Cache.awsCredentials(options))}, nil
	}
	if err := checkOptions(options, oauthOptions); err != nil {
		return nil, err
	}
	m, err := s.oauthMechanism(options)
	return []franzsasl.Mechanism{m}, err
}

func (s Settings) passwordMechanisms() ([]franzsasl.Mechanism, error) {
	p, err := s.Password()
	if err != nil {
		return nil, err
	}
	var all []franzsasl.Mechanism
	for _, m := range p.Mechanisms {
		switch m {
		case sasl.PLAIN:
			all = append(all, plain.Auth{User: p.User, Pass: p.Password}.AsMechanism())
		case sasl.ScramSHA256:
			all = append(all, scram.Auth{User: p.User, Pass: p.Password}.AsSha256Mechanism())
		case sasl.ScramSHA512:
			all = append(all, scram.Auth{User: p.User, Pass: p.Password}.AsSha512Mechanism())
		}
	}
	return all, nil
}
