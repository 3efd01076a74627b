// Package awsauth finds AWS credentials for Amazon MSK with the AWS SDK. Only cmd/kbroker imports it.
package awsauth

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	msk "github.com/twmb/franz-go/pkg/sasl/aws"

	"github.com/kbroker/kbroker/internal/awsconfig"
)

// expiryMargin is how long before their expiration a role's credentials are replaced, so that they are still valid when
// the broker checks them.
const expiryMargin = time.Minute

// Credentials returns the SDK's default credential chain: environment, profiles, web identity, container and instance
// roles. options are the JAAS options of aws-msk-iam-auth, which package kafkaclient has validated. Temporary
// credentials are reused until they expire.
func Credentials(options map[string]string) func(context.Context) (msk.Auth, error) {
	var mu sync.Mutex
	var loaded aws.CredentialsProvider
	provider := func(ctx context.Context) (_ aws.CredentialsProvider, err error) {
		mu.Lock()
		defer mu.Unlock()
		if loaded == nil {
			loaded, err = newProvider(ctx, options)
		}
		return loaded, err
	}
	return func(ctx context.Context) (msk.Auth, error) {
		p, err := provider(ctx)
		if err != nil {
			return msk.Auth{}, fmt.Errorf("loading the AWS configuration: %w", err)
		}
		c, err := p.Retrieve(ctx)
		if err != nil {
			return msk.Auth{}, fmt.Errorf("getting AWS credentials: %w", err)
		}
		return msk.Auth{AccessKey: c.AccessKeyID, SecretKey: c.SecretAccessKey, SessionToken: c.SessionToken}, nil
	}
}

func newProvider(ctx context.Context, options map[string]string) (aws.CredentialsProvider, error) {
	cfg, err := awsconfig.Load(ctx, awsconfig.Options{Profile: options["awsProfileName"], Region: options["awsStsRegion"],
		AccessKeyID: options["awsRoleAccessKeyId"], SecretAccessKey: options["awsRoleSecretAccessKey"],
		SessionToken: options["awsRoleSessionToken"]})
	if err != nil || options["awsRoleArn"] == "" {
		return cfg.Credentials, err
	}
	role := stscreds.NewAssumeRoleProvider(sts.NewFromConfig(cfg), options["awsRoleArn"],
		func(o *stscreds.AssumeRoleOptions) {
			o.RoleSessionName = cmp.Or(options["awsRoleSessionName"], "kbroker")
			if id := options["awsRoleExternalId"]; id != "" {
				o.ExternalID = &id
			}
		})
	return aws.NewCredentialsCache(role, func(o *aws.CredentialsCacheOptions) { o.ExpiryWindow = expiryMargin }), nil
}
