// Package awsauth finds AWS credentials for Amazon MSK with the AWS SDK. Only cmd/kbroker imports it.
package awsauth

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	msk "github.com/twmb/franz-go/pkg/sasl/aws"
)

// Credentials returns the SDK's default credential chain: environment, profiles, web identity, container and instance
// roles. options are the JAAS options of aws-msk-iam-auth: awsProfileName, awsRoleArn, awsRoleSessionName,
// awsRoleExternalId and awsStsRegion.
func Credentials(options map[string]string) func(context.Context) (msk.Auth, error) {
	provider := sync.OnceValues(func() (aws.CredentialsProvider, error) { return newProvider(options) })
	return func(ctx context.Context) (msk.Auth, error) {
		p, err := provider()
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

func newProvider(options map[string]string) (aws.CredentialsProvider, error) {
	cfg, err := config.LoadDefaultConfig(context.Background(), config.WithSharedConfigProfile(options["awsProfileName"]))
	if err != nil || options["awsRoleArn"] == "" {
		return cfg.Credentials, err
	}
	cfg.Region = cmp.Or(options["awsStsRegion"], cfg.Region, "us-east-1")
	return aws.NewCredentialsCache(stscreds.NewAssumeRoleProvider(sts.NewFromConfig(cfg), options["awsRoleArn"],
		func(o *stscreds.AssumeRoleOptions) {
			o.RoleSessionName = cmp.Or(options["awsRoleSessionName"], "kbroker")
			if id := options["awsRoleExternalId"]; id != "" {
				o.ExternalID = &id
			}
		})), nil
}
