package kafka

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

// quotaTypes maps the values of --entity-type to the quota entity types of the protocol.
var quotaTypes = map[string]string{"users": "user", "clients": "client-id", "ips": "ip"}

var scramMechanisms = map[string]kadm.ScramMechanism{"SCRAM-SHA-256": kadm.ScramSha256,
	"SCRAM-SHA-512": kadm.ScramSha512}

const (
	// defaultIterations is the SCRAM iteration count if iterations= is omitted.
	defaultIterations = 4096
	// Brokers reject an iteration count outside this range.
	minIterations, maxIterations = 4096, 16384
)

// alterClients alters client quotas or SCRAM credentials.
func (c *call) alterClients(entities []entity, added map[string]string, removed []string) error {
	var quotas []kadm.AlterClientQuotaOp
	var set []kadm.UpsertSCRAM
	var gone []kadm.DeleteSCRAM
	for _, key := range mapkeys.Sorted(added) {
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
	if err := c.requireQuotas(entities, removed); err != nil {
		return err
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

// requireQuotas returns an error if a quota that is to be deleted isn't set. Brokers would accept that, so a misspelled
// name would seem to have worked.
func (c *call) requireQuotas(entities []entity, removed []string) error {
	if len(removed) == 0 {
		return nil
	}
	quotas, err := c.quotasOf(entities)
	if err != nil {
		return err
	}
	missing := slices.Clone(removed)
	for _, q := range quotas {
		for _, v := range q.Values {
			missing = slices.DeleteFunc(missing, func(key string) bool { return key == v.Key })
		}
	}
	if len(missing) > 0 {
		return exception(kerr.InvalidConfig.Code, new("Invalid config(s): "+strings.Join(missing, ",")))
	}
	return nil
}

// alterCredentials sends one request per credential, because a request can alter only one mechanism per user. So that a
// rejected change leaves the user's credentials as they are, it checks the deletions first, and sends them last.
func (c *call) alterCredentials(gone []kadm.DeleteSCRAM, set []kadm.UpsertSCRAM) error {
	gone = slices.DeleteFunc(distinct(gone), func(d kadm.DeleteSCRAM) bool {
		isReplaced := slices.ContainsFunc(set, func(u kadm.UpsertSCRAM) bool { return u.Mechanism == d.Mechanism })
		return isReplaced
	})
	if len(gone)+len(set) > 1 {
		if err := c.requireCredentials(gone); err != nil {
			return err
		}
	}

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
	for _, u := range set {
		if err := one(nil, []kadm.UpsertSCRAM{u}); err != nil {
			return err
		}
	}
	for _, d := range gone {
		if err := one([]kadm.DeleteSCRAM{d}, nil); err != nil {
			return err
		}
	}
	return nil
}

// requireCredentials returns an error if a credential that is to be deleted doesn't exist.
func (c *call) requireCredentials(gone []kadm.DeleteSCRAM) error {
	for _, d := range gone {
		users, err := c.admin.DescribeUserSCRAMs(c.ctx, d.User)
		if err != nil {
			return err
		}
		if u := users[d.User]; u.Err != nil && !errors.Is(u.Err, kerr.ResourceNotFound) {
			return exceptionOf(u.Err, u.ErrMessage)
		}
		isDeleted := func(i kadm.CredInfo) bool { return i.Mechanism == d.Mechanism }
		if !slices.ContainsFunc(users[d.User].CredInfos, isDeleted) {
			return exception(kerr.ResourceNotFound.Code, new(fmt.Sprintf("User %s has no %s credential to delete.", d.User,
				d.Mechanism)))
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
		if u.Iterations < minIterations || u.Iterations > maxIterations {
			return u, fmt.Errorf("invalid SCRAM credential: iterations must be between %d and %d, not %d", minIterations,
				maxIterations, n)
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

// quotasOf returns the quotas of the entities.
func (c *call) quotasOf(entities []entity) (kadm.DescribedClientQuotas, error) {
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
	return c.admin.DescribeClientQuotas(c.ctx, true, filter)
}

// describeClients prints client quotas and, for users, their SCRAM credentials.
func (c *call) describeClients(entities []entity) error {
	quotas, err := c.quotasOf(entities)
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
		if errors.Is(u.Err, kerr.ResourceNotFound) {
			continue // the user has quotas but no credentials
		}
		if u.Err != nil {
			return exceptionOf(u.Err, u.ErrMessage)
		}
		var all []string
		for _, i := range u.CredInfos {
			all = append(all, i.Mechanism.String()+"=iterations="+strconv.Itoa(int(i.Iterations)))
		}
		c.printf("SCRAM credential configs for user-principal '%s' are %s\n", u.User, strings.Join(all, ", "))
	}
	return nil
}
