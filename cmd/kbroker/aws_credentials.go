package main

import (
	"github.com/kbroker/kbroker/internal/kafkaclient"
	"github.com/kbroker/kbroker/internal/kafkaclient/awsauth"
)

// Only the kbroker binary links the AWS SDK for MSK IAM authentication, so that tests that embed a broker don't have to
// link it.
func init() { kafkaclient.AWSCredentials = awsauth.Credentials }
