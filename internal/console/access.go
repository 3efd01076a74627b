package console

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
)

type userRow struct {
	Name string `json:"name"`
	// Logins lists the sources of the user's credentials: "--user", "SCRAM" or both.
	Logins []string `json:"logins"`
}

func (c *call) listUsers() (any, error) {
	if err := c.authorizeCluster(kmsg.ACLOperationDescribe); err != nil {
		return nil, err
	}
	img, logins := c.Image(), map[string][]string{}
	for _, name := range c.cfg.Users {
		logins[name] = []string{"--user"}
	}
	for name := range img.ScramUsers() {
		logins[name] = append(logins[name], "SCRAM")
	}
	var rows []userRow
	words := c.search()
	for _, name := range slices.Sorted(maps.Keys(logins)) {
		if words.matches("User:" + name) {
			rows = append(rows, userRow{name, logins[name]})
		}
	}
	return pageOf(c, rows), nil
}

type aclRow struct {
	Principal string `json:"principal"`
	Allowed   bool   `json:"allowed"`
	Operation string `json:"operation"`
	Resource  string `json:"resource"`
	Name      string `json:"name"`
	Prefixed  bool   `json:"prefixed"`
	Host      string `json:"host"`
}

func (c *call) listACLs() (any, error) {
	if err := c.authorizeCluster(kmsg.ACLOperationDescribe); err != nil {
		return nil, err
	}
	all := metadata.ACLFilter{ResourceType: int8(kmsg.ACLResourceTypeAny),
		PatternType: int8(kmsg.ACLResourcePatternTypeAny),
		Operation:   int8(kmsg.ACLOperationAny), Permission: int8(kmsg.ACLPermissionTypeAny)}
	var rows []aclRow
	words := c.search()
	for acl := range c.Image().ACLs(all) {
		row := aclRow{acl.Principal, acl.Permission == metadata.ACLAllow, kmsg.ACLOperation(acl.Operation).String(),
			kmsg.ACLResourceType(acl.ResourceType).String(), acl.Name, acl.PatternType == metadata.ACLPatternPrefixed, acl.Host}
		if words.matches(row.Principal, row.Operation, row.Resource, row.Name, row.Host) {
			rows = append(rows, row)
		}
	}
	slices.SortFunc(rows, func(a, b aclRow) int {
		return cmp.Or(cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Resource, b.Resource), cmp.Compare(a.Name, b.Name),
			cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Host, b.Host))
	})
	return struct {
		list[aclRow]
		// Obeyed is true if an authorizer enforces the ACLs.
		Obeyed bool `json:"obeyed"`
	}{pageOf(c, rows), c.cfg.Authorizer}, nil
}
