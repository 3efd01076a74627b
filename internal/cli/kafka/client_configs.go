package kafka

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
)

// quotaTypes maps the values of --entity-type to the quota entity types of the protocol.
var quotaTypes = map[string]string{"users": "user", "clients": "client-id", "ips": "ip"}

var scramMechanisms = map[string]kadm.ScramMechanism{"SCRAM-SHA-256": kadm.ScramSha256,
	"SCRAM-SHA-512": kadm.ScramSha512}

// defaultIterations is the SCRAM iteration count if iterations= is omitted.
const defaultIterations = 4096

// alterClients alters client quotas or SCRAM credentials.
func (c *call) alterClients(entities []entity, added map[string]string, removed []string) error {
	var quotas []kadm.AlterClientQuotaOp
	var set []kadm.UpsertSCRAM
	var gone []kadm.DeleteSCRAM
	for _, key := range sortedKeys(added) {
		if mechanism, ok := scramMechanisms[key]; ok {
			user, err := parseScramCredential(entities[0].name, mechanism, added[key])
			if err != nil {
				return err
			}
			if strings.Contains(user.Password, ",iterations=") {
				fmt.Fprintln(c.Err, "warning: everything after password= is part of the password. To set the iterations, put "+
					"iterations= before password=")
			}
			set = append(set, user)
			continue
		}
		value, err := strconv.ParseFloat(added[key], 64)
		if err != nil {
			return errors.New("Cannot parse quota configuration value for " + key + ": " + added[key])
		}
		quotas = append(quotas, kadm.AlterClientQuotaOp{Key: key, Value: value})
	}
	for _, key := range removed {
		if mechanism, ok := scramMechanisms[key]; ok {
			gone = append(gone, kadm.DeleteSCRAM{User: entities[0].name, Mechanism: mechanism})
		} else {
			quotas = append(quotas, kadm.AlterClientQuotaOp{Key: key, Remove: true})
		}
	}
	if len(set)+len(gone) > 0 {
		if entities[0].kind != "users" || !entities[0].named || len(entities) > 1 {
			return errors.New("only users can have SCRAM credentials")
		}
		if len(quotas) > 0 {
			return errors.New("Cannot alter both quota and SCRAM credential configs simultaneously")
		}
		return c.alterCredentials(gone, set)
	}
	entry := kadm.AlterClientQuotaEntry{Ops: quotas}
	for _, e := range entities {
		part := kadm.ClientQuotaEntityComponent{Type: quotaTypes[e.kind]}
		if e.named {
			part.Name = &e.name
		}
		entry.Entity = append(entry.Entity, part)
	}
	results, err := c.admin.AlterClientQuotas(c.ctx, []kadm.AlterClientQuotaEntry{entry})
	if err != nil {
		return err
	}
	for _, a := range results {
		if a.Err != nil {
			return exceptionOf(a.Err, a.ErrMessage)
		}
	}
	return nil
}

// alterCredentials sends one request per credential, because a request can alter only one mechanism per user.
func (c *call) alterCredentials(gone []kadm.DeleteSCRAM, set []kadm.UpsertSCRAM) error {
	one := func(gone []kadm.DeleteSCRAM, set []kadm.UpsertSCRAM) error {
		results, err := c.admin.AlterUserSCRAMs(c.ctx, gone, set)
		if err != nil {
			return err
		}
		for _, a := range results {
			if a.Err != nil {
				return exceptionOf(a.Err, a.ErrMessage)
			}
		}
		return nil
	}
	for _, d := range gone {
		if err := one([]kadm.DeleteSCRAM{d}, nil); err != nil {
			return err
		}
	}
	for _, u := range set {
		if err := one(nil, []kadm.UpsertSCRAM{u}); err != nil {
			return err
		}
	}
	return nil
}

// parseScramCredential parses iterations=8192,password=secret. The password extends to the end of the value, including
// commas.
func parseScramCredential(name string, mechanism kadm.ScramMechanism, value string) (kadm.UpsertSCRAM, error) {
	u := kadm.UpsertSCRAM{User: name, Mechanism: mechanism, Iterations: defaultIterations}
	if rest, given := strings.CutPrefix(value, "iterations="); given {
		var number string
		number, value, _ = strings.Cut(rest, ",")
		n, err := strconv.ParseInt(number, 10, 32)
		if err != nil {
			return u, errors.New("invalid SCRAM credential: the value of iterations= isn't a number")
		}
		if n != -1 {
			u.Iterations = int32(n)
		}
	}
	var given bool
	if u.Password, given = strings.CutPrefix(value, "password="); !given {
		return u, errors.New("SCRAM credentials must have the form [iterations=N,password=PASSWORD]")
	}
	if u.Password == "" {
		return u, errors.New("invalid SCRAM credential: the password is missing after password=")
	}
	return u, nil
}

// describeClients prints client quotas and, for users, their SCRAM credentials.
func (c *call) describeClients(entities []entity) error {
	var filter []kadm.DescribeClientQuotaComponent
	for _, e := range entities {
		part := kadm.DescribeClientQuotaComponent{Type: quotaTypes[e.kind], MatchType: kadm.QuotasMatchType(2)}
		if e.named {
			part.MatchName, part.MatchType = &e.name, 0
		} else if e.isDefault {
			part.MatchType = 1
		}
		filter = append(filter, part)
	}
	quotas, err := c.admin.DescribeClientQuotas(c.ctx, true, filter)
	if err != nil {
		return err
	}
	var lines []string
	for _, q := range quotas {
		var who, what []string
		// Sort the entity's components so that the user comes before the client.
		slices.SortFunc(q.Entity, func(a, b kadm.ClientQuotaEntityComponent) int {
			return strings.Compare(b.Type, a.Type)
		})
		for _, part := range q.Entity {
			who = append(who, formatQuotaEntity(part.Type, part.Name))
		}
		for _, v := range q.Values {
			what = append(what, v.Key+"="+javaDouble(v.Value))
		}
		slices.Sort(what)
		lines = append(lines, "Quota configs for "+strings.Join(who, ", ")+" are "+strings.Join(what, ", ")+"\n")
	}
	slices.Sort(lines)
	c.printf("%s", strings.Join(lines, ""))
	if entities[0].kind != "users" || len(entities) > 1 || entities[0].isDefault {
		return nil
	}
	var names []string
	if entities[0].named {
		names = append(names, entities[0].name)
	}
	users, err := c.admin.DescribeUserSCRAMs(c.ctx, names...)
	if err != nil {
		return err
	}
	for _, u := range users.Sorted() {
		if u.Err != nil {
			continue // the user has quotas but no credentials
		}
		var all []string
		for _, i := range u.CredInfos {
			all = append(all, i.Mechanism.String()+"=iterations="+strconv.Itoa(int(i.Iterations)))
		}
		c.printf("SCRAM credential configs for user-principal '%s' are %s\n", u.User, strings.Join(all, ", "))
	}
	return nil
}
