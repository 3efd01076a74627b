package native

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/auth/aclsyntax"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// aclRow is an ACL in the output of kbroker acl.
type aclRow struct {
	Who       string `json:"who"`
	May       string `json:"may"` // allow or deny
	Operation string `json:"operation"`
	On        string `json:"on"` // topic:orders; a trailing * marks a prefix
	From      string `json:"from"`
}

func (s *Session) aclCommand() *cobra.Command {
	const arguments = " USER OPERATION[,OPERATION] RESOURCE"
	const syntax = "\n\nUSER is a user name or a principal such as User:alice. OPERATION is read, write, create, delete, " +
		"alter, describe, describe_configs, alter_configs, idempotent_write, cluster_action or all. RESOURCE is " +
		"topic:NAME, group:NAME, txn:ID, token:ID, user:NAME or cluster."
	const createPrefix = " A name that ends with *, such as topic:orders*, creates a prefixed ACL, which applies to all " +
		"resources whose names start with that prefix."
	const deletePrefix = " A name that ends with *, such as topic:orders*, selects only the prefixed ACLs that were " +
		"created with exactly that prefix. ACLs for individual resources, such as topic:orders-eu, are kept."
	cmd := &cobra.Command{Use: "acl", Short: "List, create and delete ACLs", Args: cobra.NoArgs,
		RunE:    s.withClient(s.listACLs),
		Long:    "List, create and delete ACLs. Without a subcommand, list them. The cluster must have an authorizer.",
		Example: "  kbroker acl\n  kbroker acl allow alice read,write topic:orders"}
	list := &cobra.Command{Use: "list", Short: "List all ACLs", Example: "  kbroker acl list --json", Args: cobra.NoArgs,
		RunE: cmd.RunE}
	create := func(permission, short string) *cobra.Command {
		var from string
		c := &cobra.Command{Use: permission + arguments, Short: short, Args: cobra.ExactArgs(3),
			Long: short + "." + syntax + createPrefix,
			Example: "  kbroker acl " + permission + " alice read,write topic:orders\n" +
				"  kbroker acl " + permission + " alice read 'group:billing-*'",
			RunE: s.withClient(func(ctx context.Context, args []string) error {
				return s.createACLs(ctx, permission, args, from)
			})}
		c.Flags().StringVar(&from, "from", "*", "Apply only to clients at this IP `ADDRESS`.")
		return c
	}
	remove := &cobra.Command{Use: "delete" + arguments, Aliases: []string{"remove"}, Short: "Delete ACLs",
		Long:    "Delete the ACLs that allow or deny these operations, for any client address." + syntax + deletePrefix,
		Example: "  kbroker acl delete alice write topic:orders", Args: cobra.ExactArgs(3), RunE: s.withClient(s.deleteACLs)}
	cmd.AddCommand(list, create("allow", "Create ACLs that allow operations"),
		create("deny", "Create ACLs that deny operations"), remove)
	return cmd
}

var errNoAuthorizer = errors.New("ACLs are disabled because the broker has no authorizer. Restart it with --set " +
	"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer, and specify the administrators " +
	"with --set super.users=User:NAME (User:ANONYMOUS for clients that don't authenticate)")

// aclError returns the error of a response to an ACL request, or nil.
func aclError(code int16, message *string) error {
	if code == kerr.SecurityDisabled.Code {
		return errNoAuthorizer
	}
	return kafkaclient.ResponseError(code, message)
}

func (s *Session) listACLs(ctx context.Context, _ []string) error {
	request := kmsg.NewPtrDescribeACLsRequest()
	request.ResourceType, request.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	request.Operation, request.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	response, err := request.RequestWith(ctx, s.client)
	if err != nil {
		return err
	}
	if err := aclError(response.ErrorCode, response.ErrorMessage); err != nil {
		return err
	}
	all := []aclRow{}
	for _, r := range response.Resources {
		on := strings.ToLower(r.ResourceType.String())
		for short, kind := range aclsyntax.ResourceTypes {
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
			all = append(all, aclRow{strings.TrimPrefix(a.Principal, "User:"), strings.ToLower(a.PermissionType.String()),
				strings.ToLower(a.Operation.String()), on, a.Host})
		}
	}
	slices.SortFunc(all, func(a, b aclRow) int {
		return cmp.Or(strings.Compare(a.Who, b.Who), strings.Compare(a.On, b.On), strings.Compare(a.Operation, b.Operation))
	})
	rows := [][]string{{"USER", "PERMISSION", "OPERATION", "RESOURCE", "HOST"}}
	for _, r := range all {
		rows = append(rows, []string{r.Who, r.May, r.Operation, r.On, r.From})
	}
	if len(all) == 0 && !s.asJSON {
		s.printLine("No ACLs.")
		return nil
	}
	return s.show(all, rows)
}

// aclSpec is an ACL as the command line specifies it.
type aclSpec struct {
	aclsyntax.Resource
	principal string
	operation kmsg.ACLOperation
}

// parseACLSpecs parses USER OPERATION,... RESOURCE.
func parseACLSpecs(args []string) (all []aclSpec, err error) {
	resource, err := aclsyntax.ParseResource(args[2])
	if err != nil {
		return nil, err
	}
	operations, err := aclsyntax.ParseOperations(args[1])
	for _, operation := range operations {
		all = append(all, aclSpec{resource, aclsyntax.Principal(args[0]), operation})
	}
	return all, err
}

func (s *Session) createACLs(ctx context.Context, permission string, args []string, from string) error {
	specs, err := parseACLSpecs(args)
	if err != nil {
		return err
	}
	request := kmsg.NewPtrCreateACLsRequest()
	for _, r := range specs {
		if err := r.CheckCreatable(); err != nil {
			return err
		}
		c := kmsg.NewCreateACLsRequestCreation()
		c.Principal, c.Host, c.Operation, c.PermissionType = r.principal, from, r.operation, kmsg.ACLPermissionTypeAllow
		if permission == "deny" {
			c.PermissionType = kmsg.ACLPermissionTypeDeny
		}
		c.ResourceType, c.ResourceName, c.ResourcePatternType = r.Type, r.Name, r.Pattern
		request.Creations = append(request.Creations, c)
	}
	response, err := request.RequestWith(ctx, s.client)
	if err != nil {
		return err
	}
	for _, r := range response.Results {
		if err := aclError(r.ErrorCode, r.ErrorMessage); err != nil {
			return err
		}
	}
	return nil
}

func (s *Session) deleteACLs(ctx context.Context, args []string) error {
	specs, err := parseACLSpecs(args)
	if err != nil {
		return err
	}
	request := kmsg.NewPtrDeleteACLsRequest()
	for _, r := range specs {
		f := kmsg.NewDeleteACLsRequestFilter()
		f.Principal, f.Operation, f.PermissionType = &r.principal, r.operation, kmsg.ACLPermissionTypeAny
		f.ResourceType, f.ResourceName, f.ResourcePatternType = r.Type, &r.Name, r.Pattern
		request.Filters = append(request.Filters, f)
	}
	response, err := request.RequestWith(ctx, s.client)
	if err != nil {
		return err
	}
	removed := 0
	for _, r := range response.Results {
		if err := aclError(r.ErrorCode, r.ErrorMessage); err != nil {
			return err
		}
		for _, matching := range r.MatchingACLs {
			if err := aclError(matching.ErrorCode, matching.ErrorMessage); err != nil {
				return err
			}
		}
		removed += len(r.MatchingACLs)
	}
	if removed == 0 {
		return errors.New("nothing was deleted: no matching ACL exists. Run 'kbroker acl' to list the ACLs")
	}
	s.noticeCluster()
	return nil
}
