package native

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// right is a rule as kbroker acl shows it.
type right struct {
	Who       string `json:"who"`
	May       string `json:"may"` // allow or deny
	Operation string `json:"operation"`
	On        string `json:"on"` // topic:orders; a * at the end of a name stands for any ending
	From      string `json:"from"`
}

func (s *Session) aclCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "acl", Short: "List, give and take rights", Args: cobra.NoArgs, RunE: s.with(s.listRights)}
	list := &cobra.Command{Use: "list", Short: "List all rights", Args: cobra.NoArgs, RunE: cmd.RunE}
	const use = " USER OPERATION[,OPERATION] topic:NAME|group:NAME|txn:ID|cluster"
	example := "  kbroker acl allow alice read,write topic:orders\n  kbroker acl allow alice read group:billing-*"
	add := func(permission string, short string) *cobra.Command {
		var from string
		c := &cobra.Command{Use: permission + use, Short: short, Example: example, Args: cobra.ExactArgs(3),
			RunE: s.with(func(ctx context.Context, args []string) error { return s.addRight(ctx, permission, args, from) })}
		c.Flags().StringVar(&from, "from", "*", "Only from this address.")
		return c
	}
	remove := &cobra.Command{Use: "remove" + use, Short: "Remove rules that allow or deny this", Args: cobra.ExactArgs(3),
		RunE: s.with(s.removeRight)}
	cmd.AddCommand(list, add("allow", "Let a user do something"), add("deny", "Forbid a user something"), remove)
	return cmd
}

// kindNames are the short names of resources.
var kindNames = map[string]kmsg.ACLResourceType{"topic": kmsg.ACLResourceTypeTopic, "group": kmsg.ACLResourceTypeGroup,
	"cluster": kmsg.ACLResourceTypeCluster, "txn": kmsg.ACLResourceTypeTransactionalId,
	"token": kmsg.ACLResourceTypeDelegationToken, "user": kmsg.ACLResourceTypeUser}

func (s *Session) listRights(ctx context.Context, _ []string) error {
	request := kmsg.NewPtrDescribeACLsRequest()
	request.ResourceType, request.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	request.Operation, request.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	response, err := request.RequestWith(ctx, s.client)
	if err != nil {
		return err
	}
	if err := kafkaclient.Refused(response.ErrorCode, response.ErrorMessage); err != nil {
		return err
	}
	all := []right{}
	for _, r := range response.Resources {
		on := strings.ToLower(r.ResourceType.String())
		for short, kind := range kindNames {
			if kind == r.ResourceType {
				on = short
			}
		}
		if on != "cluster" {
			on += ":" + r.ResourceName
		}
		if r.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed {
			on += "*"
		}
		for _, a := range r.ACLs {
			all = append(all, right{strings.TrimPrefix(a.Principal, "User:"), strings.ToLower(a.PermissionType.String()),
				strings.ToLower(a.Operation.String()), on, a.Host})
		}
	}
	slices.SortFunc(all, func(a, b right) int {
		return cmp.Or(strings.Compare(a.Who, b.Who), strings.Compare(a.On, b.On), strings.Compare(a.Operation, b.Operation))
	})
	rows := [][]string{{"USER", "", "OPERATION", "ON", "FROM"}}
	for _, r := range all {
		rows = append(rows, []string{r.Who, r.May, r.Operation, r.On, r.From})
	}
	if len(all) == 0 && !s.asJSON {
		s.say("There are no rules.")
		return nil
	}
	return s.show(all, rows)
}

// rule is one rule of a command line.
type rule struct {
	principal string
	operation kmsg.ACLOperation
	kind      kmsg.ACLResourceType
	name      string
	pattern   kmsg.ACLResourcePatternType
}

// parseRules reads USER OPERATION,... RESOURCE.
func parseRules(args []string) (all []rule, err error) {
	r := rule{principal: args[0], pattern: kmsg.ACLResourcePatternTypeLiteral}
	if !strings.Contains(r.principal, ":") {
		r.principal = "User:" + r.principal
	}
	kind, name, _ := strings.Cut(args[2], ":")
	known := false
	if r.kind, known = kindNames[strings.ToLower(kind)]; !known {
		return nil, fmt.Errorf("%q has no rights (allowed: topic:NAME, group:NAME, txn:ID, cluster)", args[2])
	}
	if r.kind == kmsg.ACLResourceTypeCluster {
		name = "kafka-cluster"
	}
	if prefix, ok := strings.CutSuffix(name, "*"); ok && prefix != "" {
		name, r.pattern = prefix, kmsg.ACLResourcePatternTypePrefixed
	}
	if r.name = name; name == "" {
		return nil, fmt.Errorf("%q has no name (allowed: %s:NAME)", args[2], kind)
	}
	for operation := range strings.SplitSeq(args[1], ",") {
		if r.operation, err = kmsg.ParseACLOperation(strings.TrimSpace(operation)); err != nil {
			return nil, fmt.Errorf("%q isn't an operation (allowed: read, write, create, delete, alter, describe, all, ...)",
				operation)
		}
		all = append(all, r)
	}
	return all, nil
}

func (s *Session) addRight(ctx context.Context, permission string, args []string, from string) error {
	rules, err := parseRules(args)
	if err != nil {
		return err
	}
	request := kmsg.NewPtrCreateACLsRequest()
	for _, r := range rules {
		c := kmsg.NewCreateACLsRequestCreation()
		c.Principal, c.Host, c.Operation, c.PermissionType = r.principal, from, r.operation, kmsg.ACLPermissionTypeAllow
		if permission == "deny" {
			c.PermissionType = kmsg.ACLPermissionTypeDeny
		}
		c.ResourceType, c.ResourceName, c.ResourcePatternType = r.kind, r.name, r.pattern
		request.Creations = append(request.Creations, c)
	}
	response, err := request.RequestWith(ctx, s.client)
	if err != nil {
		return err
	}
	for _, r := range response.Results {
		if err := kafkaclient.Refused(r.ErrorCode, r.ErrorMessage); err != nil {
			return err
		}
	}
	return nil
}

func (s *Session) removeRight(ctx context.Context, args []string) error {
	rules, err := parseRules(args)
	if err != nil {
		return err
	}
	request := kmsg.NewPtrDeleteACLsRequest()
	for _, r := range rules {
		f := kmsg.NewDeleteACLsRequestFilter()
		f.Principal, f.Operation, f.PermissionType = &r.principal, r.operation, kmsg.ACLPermissionTypeAny
		f.ResourceType, f.ResourceName, f.ResourcePatternType = r.kind, &r.name, r.pattern
		request.Filters = append(request.Filters, f)
	}
	response, err := request.RequestWith(ctx, s.client)
	if err != nil {
		return err
	}
	removed := 0
	for _, r := range response.Results {
		if err := kafkaclient.Refused(r.ErrorCode, r.ErrorMessage); err != nil {
			return err
		}
		removed += len(r.MatchingACLs)
	}
	if removed == 0 {
		return errors.New("there is no such rule; kbroker acl lists them")
	}
	return nil
}
