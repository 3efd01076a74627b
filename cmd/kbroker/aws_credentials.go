package main

import (
	"github.com/kbroker/kbroker/internal/kafkaclient"
	"github.com/kbroker/kbroker/internal/kafkaclient/awsauth"
)

// The program links the AWS SDK for MSK's IAM authentication; a broker that is embedded in a test does not.
func init() { kafkaclient.AWSCredentials = awsauth.Credentials }
