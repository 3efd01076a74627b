package kafka

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func tokensTool() tool {
	return tool{"This tool helps to create, renew, expire, or describe delegation tokens.", slices.Concat(connection,
		[]option{
			{"create", "", "Create a token."}, {"renew", "", "Renew a token."},
			{"expire", "", "Expire a token."}, {"describe", "", "Describe the tokens that the user is authorized to see."},
			{"owner-principal", "<TYPE:NAME>", "Owner of the token to create, or of the tokens to describe. Repeatable."},
			{"renewer-principal", "<TYPE:NAME>", "A principal that may renew the token. Repeatable."},
			{"max-life-time-period", "<MS>", "Maximum lifetime of the token; -1 for the brokers' default."},
			{"renew-time-period", "<MS>", "Time from now until the renewed token expires; -1 for the brokers' default."},
			{"expiry-time-period", "<MS>", "Time from now until the token expires; -1 for immediately."},
			{"hmac", "<BASE64>", "The HMAC of the token."},
		}), func(c *call) error {
		action, err := c.oneAction("create", "renew", "expire", "describe")
		if err != nil {
			return err
		}
		a := map[string]struct {
			needs, takes []string
			do           func() error
		}{
			"create":   {[]string{"max-life-time-period"}, []string{"owner-principal", "renewer-principal"}, c.createToken},
			"renew":    {[]string{"hmac", "renew-time-period"}, nil, c.renewToken},
			"expire":   {[]string{"hmac", "expiry-time-period"}, nil, c.expireToken},
			"describe": {nil, []string{"owner-principal"}, c.describeTokens},
		}[action]
		if err := cmp.Or(c.need("command-config"), c.checkAction(action, a.needs, a.takes)); err != nil {
			return err
		}
		if err := c.connectAdmin(); err != nil {
			return err
		}
		return a.do()
	}}
}

// principal is a Kafka principal in a delegation token request.
type principal struct{ kind, name string }

func (p principal) String() string { return p.kind + ":" + p.name }

func (c *call) principals(option string) (all []principal, err error) {
	for _, given := range c.arguments[option] {
		kind, name, found := strings.Cut(strings.TrimSpace(given), ":")
		if !found {
			return nil, fmt.Errorf("expected a string in format principalType:principalName but got %s", given)
		}
		all = append(all, principal{kind, name})
	}
	return all, nil
}

// token is a delegation token in the output table. Its timestamps are in milliseconds since the epoch.
type token struct {
	id                            string
	hmac                          []byte
	owner, requester              principal
	renewers                      []principal
	issued, expires, maxTimestamp int64
}

func tokenTime(millis int64) string { return time.UnixMilli(millis).Format("2006-01-02T15:04") }

func (c *call) printTokens(tokens ...token) {
	const row = "\n%-15s %-30s %-15s %-15s %-25s %-15s %-15s %-15s\n"
	c.printf(row, "TOKENID", "HMAC", "OWNER", "REQUESTER", "RENEWERS", "ISSUEDATE", "EXPIRYDATE", "MAXDATE")
	for _, t := range tokens {
		c.printf(row, t.id, base64.StdEncoding.EncodeToString(t.hmac), t.owner, t.requester, javaList(t.renewers),
			tokenTime(t.issued), tokenTime(t.expires), tokenTime(t.maxTimestamp))
	}
}

func (c *call) createToken() (err error) {
	request := kmsg.NewPtrCreateDelegationTokenRequest()
	if request.MaxLifetimeMillis, err = c.number("max-life-time-period", -1); err != nil {
		return err
	}
	renewers, err := c.principals("renewer-principal")
	if err != nil {
		return err
	}
	for _, p := range renewers {
		request.Renewers = append(request.Renewers, kmsg.CreateDelegationTokenRequestRenewer{PrincipalType: p.kind,
			PrincipalName: p.name})
	}
	c.printf("Calling create token operation with renewers :%s , max-life-time-period :%d\n", javaList(renewers),
		request.MaxLifetimeMillis)
	owners, err := c.principals("owner-principal")
	if err != nil {
		return err
	}
	if len(owners) > 0 {
		request.OwnerPrincipalType, request.OwnerPrincipalName = &owners[0].kind, &owners[0].name
	}
	r, err := request.RequestWith(c.ctx, c.client)
	if err == nil {
		err = exception(r.ErrorCode, nil)
	}
	if err != nil {
		return err
	}
	c.printf("Created delegation token with tokenId : %s\n", r.TokenID)
	c.printTokens(token{r.TokenID, r.HMAC, principal{r.PrincipalType, r.PrincipalName},
		principal{r.TokenRequesterPrincipalType, r.TokenRequesterPrincipalName}, renewers, r.IssueTimestamp,
		r.ExpiryTimestamp, r.MaxTimestamp})
	return nil
}

func (c *call) renewToken() error {
	return c.changeExpiry("renew", "renew-time-period", func(hmac []byte, millis int64) (int64, error) {
		r, err := (&kmsg.RenewDelegationTokenRequest{HMAC: hmac, RenewTimeMillis: millis}).RequestWith(c.ctx, c.client)
		if err != nil {
			return 0, err
		}
		return r.ExpiryTimestamp, exception(r.ErrorCode, nil)
	})
}

func (c *call) expireToken() error {
	return c.changeExpiry("expire", "expiry-time-period", func(hmac []byte, millis int64) (int64, error) {
		r, err := (&kmsg.ExpireDelegationTokenRequest{HMAC: hmac, ExpiryPeriodMillis: millis}).RequestWith(c.ctx, c.client)
		if err != nil {
			return 0, err
		}
		return r.ExpiryTimestamp, exception(r.ErrorCode, nil)
	})
}

// changeExpiry renews or expires a token, with the time period from the given option.
func (c *call) changeExpiry(action, option string, send func(hmac []byte, millis int64) (int64, error)) error {
	millis, err := c.number(option, -1)
	if err != nil {
		return err
	}
	c.printf("Calling %[1]s token operation with hmac :%[2]s , %[1]s-time-period :%[3]d\n", action, c.text("hmac"), millis)
	hmac, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(c.text("hmac"), "="))
	if err != nil {
		return errors.New("the value of --hmac isn't base64")
	}
	expires, err := send(hmac, millis)
	if err == nil {
		c.printf("Completed %s operation. New expiry date : %s", action, tokenTime(expires))
	}
	return err
}

func (c *call) describeTokens() error {
	owners, err := c.principals("owner-principal")
	if err != nil {
		return err
	}
	request := kmsg.NewPtrDescribeDelegationTokenRequest()
	for _, p := range owners {
		request.Owners = append(request.Owners, kmsg.DescribeDelegationTokenRequestOwner{PrincipalType: p.kind,
			PrincipalName: p.name})
	}
	if len(owners) == 0 {
		c.printf("Calling describe token operation for current user.\n")
	} else {
		c.printf("Calling describe token operation for owners: %s\n", javaList(owners))
	}
	response, err := request.RequestWith(c.ctx, c.client)
	if err == nil {
		err = exception(response.ErrorCode, nil)
	}
	if err != nil {
		return err
	}
	var all []token
	for _, d := range response.TokenDetails {
		t := token{d.TokenID, d.HMAC, principal{d.PrincipalType, d.PrincipalName},
			principal{d.TokenRequesterPrincipalType, d.TokenRequesterPrincipalName}, nil, d.IssueTimestamp,
			d.ExpiryTimestamp, d.MaxTimestamp}
		for _, r := range d.Renewers {
			t.renewers = append(t.renewers, principal{r.PrincipalType, r.PrincipalName})
		}
		all = append(all, t)
	}
	c.printf("Total number of tokens : %d", len(all))
	c.printTokens(all...)
	return nil
}
