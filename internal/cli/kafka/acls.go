package kafka

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

func aclsTool() tool {
	return tool{"This tool helps to manage acls on kafka.", slices.Concat(connection, []option{
		{"add", "", "Add ACLs."}, {"remove", "", "Remove ACLs."}, {"list", "", "List ACLs."},
		{"topic", "<NAME>", "A topic. Repeatable."}, {"group", "<NAME>", "A group. Repeatable."},
		{"transactional-id", "<ID>", "A transactional ID. Repeatable."}, {"cluster", "", "The cluster."},
		{"delegation-token", "<ID>", "A delegation token. Repeatable."},
		{"user-principal", "<NAME>", "A user principal, as the resource of delegation token operations. Repeatable."},
		{"resource-pattern-type", "<TYPE>", "Pattern type: literal or prefixed. --list and --remove also accept any and " +
			"match."},
		{"allow-principal", "<TYPE:NAME>", "Principal to allow. Repeatable."}, {"deny-principal", "<TYPE:NAME>",
			"Principal to deny. Repeatable."},
		{"allow-host", "<HOST>", "Host to allow; * by default. Repeatable."}, {"deny-host", "<HOST>",
			"Host to deny. Repeatable."},
		{"principal", "<TYPE:NAME>", "With --list: list only this principal's ACLs. Repeatable."},
		{"operation", "<NAME>", "Operation, such as read, write or create; all by default. Repeatable."},
		{"producer", "", "Shorthand for the ACLs that a producer needs."},
		{"consumer", "", "Shorthand for the ACLs that a consumer needs."},
		{"idempotent", "", "With --producer, also grant IdempotentWrite, which older brokers require."},
		{"force", "", "Remove ACLs without confirmation."},
	}), func(c *call) error {
		action, err := c.oneAction("add", "remove", "list")
		if err != nil {
			return err
		}
		if err := c.validateACLOptions(action); err != nil {
			return err
		}
		acls, err := c.aclsFromOptions(action)
		if err != nil {
			return err
		}
		switch err = c.connectAdmin(); {
		case err != nil:
		case action == "add":
			err = c.addACLs(acls)
		case action == "remove":
			err = c.removeConfirmedACLs(acls)
		default:
			err = c.listACLs(acls)
		}
		if _, isUsage := errors.AsType[usage](err); err == nil || isUsage || errors.Is(err, errReported) {
			return err
		}
		c.printf("Error while executing ACL command: %s\n", formatException(err))
		return errReported
	}}
}

// validateACLOptions rejects options with which a command would change other ACLs than they suggest.
func (c *call) validateACLOptions(action string) error {
	if action == "remove" && c.has("principal") {
		return usageErrorf("The --principal option is only available if --list is set. To remove the ACLs of a principal, " +
			"use --allow-principal or --deny-principal.")
	}
	if action != "list" && c.has("idempotent") && !c.hasShorthand() {
		return usageErrorf("The --idempotent option is only available if --producer is set")
	}

	// Kafka's tool rejects a shorthand that lacks a resource. That stays if a word is left over, because an option
	// without its value has probably taken the next option for it.
	lacksResource := !c.has("topic") || (c.has("consumer") && !c.has("group"))
	hasLeftover := strings.Join(c.arguments[stray], "") != ""
	if hasLeftover && action != "list" && c.hasShorthand() && lacksResource {
		return usageErrorf("With --producer you must specify a --topic, and with --consumer a --topic and a --group. " +
			"Does an option lack its value?")
	}

	// Without a principal, --remove deletes all ACLs of the resources, whatever a shorthand suggests. So that is limited
	// to the lines with which Kafka's tool does it too.
	removesAll := action == "remove" && !c.has("allow-principal") && !c.has("deny-principal")
	if removesAll && c.hasShorthand() && (lacksResource || c.has("operation")) {
		return usageErrorf("With --producer or --consumer, you must specify a --topic, with --consumer also a --group, and " +
			"no --operation. Otherwise, name the principal with --allow-principal or --deny-principal.")
	}
	return nil
}

func (c *call) hasShorthand() bool { return c.has("producer") || c.has("consumer") }

// resource is the resource pattern of an ACL.
type resource struct {
	kind    kmsg.ACLResourceType
	name    string
	pattern kmsg.ACLResourcePatternType
}

// String formats the pattern like Java's ResourcePattern.toString, because scripts match that text.
func (r resource) String() string {
	return fmt.Sprintf("ResourcePattern(resourceType=%s, name=%s, patternType=%s)", r.kind, r.name, r.pattern)
}

// aclEntry allows or denies an operation to a principal and host.
type aclEntry struct {
	principal, host string
	operation       kmsg.ACLOperation
	permission      kmsg.ACLPermissionType
}

func (r aclEntry) String() string {
	return fmt.Sprintf("(principal=%s, host=%s, operation=%s, permissionType=%s)", r.principal, r.host, r.operation,
		r.permission)
}

// clusterName is the fixed name of the cluster resource.
const clusterName = "kafka-cluster"

// resources returns the resource patterns specified on the command line.
func (c *call) resources(action string) ([]resource, error) {
	pattern := kmsg.ACLResourcePatternTypeLiteral
	if c.has("resource-pattern-type") {
		p, err := kmsg.ParseACLResourcePatternType(c.text("resource-pattern-type"))
		onlyForFilters := p != kmsg.ACLResourcePatternTypeLiteral && p != kmsg.ACLResourcePatternTypePrefixed
		if err != nil || (action == "add" && onlyForFilters) {
			return nil, usageErrorf("Invalid resource-pattern-type %s", c.text("resource-pattern-type"))
		}
		pattern = p
	}
	var all []resource
	for _, o := range []struct {
		option string
		kind   kmsg.ACLResourceType
	}{{"topic", kmsg.ACLResourceTypeTopic}, {"group", kmsg.ACLResourceTypeGroup},
		{"transactional-id", kmsg.ACLResourceTypeTransactionalId},
		{"delegation-token", kmsg.ACLResourceTypeDelegationToken}, {"user-principal", kmsg.ACLResourceTypeUser}} {
		for _, name := range c.arguments[o.option] {
			if o.kind != kmsg.ACLResourceTypeTransactionalId { // Kafka's tool trims all other names
				name = strings.TrimSpace(name)
			}
			if name == "" && action == "add" { // the broker would reject only this resource, and add the other ACLs
				return nil, usageErrorf("The name of --%s must not be empty", o.option)
			}
			all = append(all, resource{o.kind, name, pattern})
		}
	}

	// Kafka's tool ignores --cluster unless the pattern type is literal, so its --remove leaves the cluster's ACLs.
	needsIdempotentWrite := c.has("producer") && c.has("idempotent")
	if c.has("cluster") || needsIdempotentWrite {
		all = append(all, resource{kmsg.ACLResourceTypeCluster, clusterName, kmsg.ACLResourcePatternTypeLiteral})
	}
	if len(all) == 0 && action != "list" {
		return nil, usageErrorf("You must specify at least one resource: --topic <topic> or --cluster or --group <group> or " +
			"--delegation-token <Delegation Token ID>")
	}
	return all, nil
}

// aclsFromOptions returns the ACL entries specified on the command line, by resource.
func (c *call) aclsFromOptions(action string) (map[resource][]aclEntry, error) {
	named, err := c.resources(action)
	if err != nil {
		return nil, err
	}
	for _, who := range slices.Concat(c.arguments["allow-principal"], c.arguments["deny-principal"]) {
		if !strings.Contains(who, ":") {
			err := illegalArgumentf("expected a string in format principalType:principalName but got %s", who)
			c.printf("Error while executing ACL command: %s\n%s\n", formatMessage(err), formatException(err))
			return nil, errReported
		}
	}
	all := map[resource][]aclEntry{}
	for _, r := range named {
		operations, err := c.operationsOn(r.kind)
		if err != nil {
			return nil, err
		}
		if len(operations) == 0 && action != "list" {
			// The resource must not stay without entries: to --remove, that means all of its ACLs.
			fmt.Fprintf(c.Err, "%s is ignored: the given --producer or --consumer has no ACLs for it\n", r)
			continue
		}
		all[r] = slices.Concat(
			c.aclEntriesFor("allow-principal", "allow-host", operations, kmsg.ACLPermissionTypeAllow),
			c.aclEntriesFor("deny-principal", "deny-host", operations, kmsg.ACLPermissionTypeDeny))
		if action == "add" && len(all[r]) == 0 {
			return nil, usageErrorf("You must specify one of: --allow-principal, --deny-principal when trying to add ACLs.")
		}
	}
	if len(all) == 0 && action != "list" {
		return nil, usageErrorf("With --producer you must specify a --topic or a --transactional-id, and with --consumer " +
			"a --topic or a --group.")
	}
	return all, nil
}

func (c *call) aclEntriesFor(who, where string, operations []kmsg.ACLOperation,
	p kmsg.ACLPermissionType) (all []aclEntry) {
	hosts := c.arguments[where]
	if len(hosts) == 0 {
		hosts = []string{"*"}
	}
	// The principals have already been validated.
	for _, principal := range c.arguments[who] {
		for _, host := range hosts {
			for _, operation := range operations {
				all = append(all, aclEntry{strings.TrimSpace(principal), strings.TrimSpace(host), operation, p})
			}
		}
	}
	return all
}

// operationsOn returns the operations that the options select for a resource type. There are none for a type that is
// unrelated to --producer and --consumer.
func (c *call) operationsOn(kind kmsg.ACLResourceType) ([]kmsg.ACLOperation, error) {
	all := map[kmsg.ACLOperation]bool{}
	if c.has("producer") {
		switch kind {
		case kmsg.ACLResourceTypeTopic:
			all[kmsg.ACLOperationWrite], all[kmsg.ACLOperationDescribe], all[kmsg.ACLOperationCreate] = true, true, true
		case kmsg.ACLResourceTypeTransactionalId:
			all[kmsg.ACLOperationWrite], all[kmsg.ACLOperationDescribe] = true, true
		case kmsg.ACLResourceTypeCluster:
			if c.has("idempotent") {
				all[kmsg.ACLOperationIdempotentWrite] = true
			}
		}
	}
	if c.has("consumer") {
		switch kind {
		case kmsg.ACLResourceTypeTopic:
			all[kmsg.ACLOperationRead], all[kmsg.ACLOperationDescribe] = true, true
		case kmsg.ACLResourceTypeGroup:
			all[kmsg.ACLOperationRead] = true
		}
	}
	for _, name := range c.arguments["operation"] {
		o, err := kmsg.ParseACLOperation(name)
		if err != nil {
			return nil, usageErrorf("%s is not a valid operation", name)
		}
		all[o] = true
	}
	if len(all) == 0 && !c.hasShorthand() {
		all[kmsg.ACLOperationAll] = true
	}
	return slices.Sorted(maps.Keys(all)), nil
}

func (c *call) addACLs(acls map[resource][]aclEntry) error {
	// List the ACLs first, to fail early if the broker has no authorizer.
	if _, err := c.currentACLs(acls); err != nil {
		return err
	}
	request := kmsg.NewPtrCreateACLsRequest()
	for _, r := range sortedResources(acls) {
		c.printf("Adding ACLs for resource `%s`: \n %s\n\n", r, formatACLs(acls[r]))
		for _, one := range acls[r] {
			n := kmsg.NewCreateACLsRequestCreation()
			n.ResourceType, n.ResourceName, n.ResourcePatternType = r.kind, r.name, r.pattern
			n.Principal, n.Host, n.Operation, n.PermissionType = one.principal, one.host, one.operation, one.permission
			request.Creations = append(request.Creations, n)
		}
	}
	response, err := request.RequestWith(c.ctx, c.client)
	if err != nil {
		return err
	}
	for _, a := range response.Results {
		err = cmp.Or(err, exception(a.ErrorCode, a.ErrorMessage))
	}
	return err
}

// formatACLs formats ACL entries one per line, like Kafka's tool.
func formatACLs(acls []aclEntry) string {
	var all []string
	for _, r := range acls {
		all = append(all, "\t"+r.String())
	}
	return strings.Join(all, "\n")
}

func sortedResources[V any](m map[resource]V) []resource {
	return slices.SortedFunc(maps.Keys(m), func(a, b resource) int {
		return cmp.Or(cmp.Compare(a.kind, b.kind), strings.Compare(a.name, b.name), cmp.Compare(a.pattern, b.pattern))
	})
}

// removeConfirmedACLs asks for each resource before it removes the ACLs, unless --force is given. A script that hasn't
// confirmed all of them fails, because nobody sees its questions.
func (c *call) removeConfirmedACLs(acls map[resource][]aclEntry) error {
	if c.has("force") { // the input belongs to the caller, such as a shell's "while read" loop
		return c.removeACLs(acls)
	}

	replies := bufio.NewReader(kafkaclient.Input(c.ctx, c.In))
	var declined []string
	for _, r := range sortedResources(acls) {
		if !c.confirmRemoval(replies, r, acls[r]) {
			declined = append(declined, "`"+r.String()+"`")
			delete(acls, r)
		}
	}

	if err := c.removeACLs(acls); err != nil {
		return err
	}
	if len(declined) > 0 && !kafkaclient.IsTerminal(c.In) {
		fmt.Fprintf(c.Err, "No ACLs were removed from %s, because the answer was not y. To remove ACLs without "+
			"confirmation, pass --force.\n", text.Printable(strings.Join(declined, ", ")))
		return errReported
	}
	return nil
}

func (c *call) removeACLs(acls map[resource][]aclEntry) error {
	request := kmsg.NewPtrDeleteACLsRequest()
	for _, r := range sortedResources(acls) {
		one := acls[r]
		if len(one) == 0 {
			one = []aclEntry{{operation: kmsg.ACLOperationAny, permission: kmsg.ACLPermissionTypeAny}}
		}
		for _, o := range one {
			f := kmsg.NewDeleteACLsRequestFilter()
			f.ResourceType, f.ResourceName, f.ResourcePatternType = r.kind, &r.name, r.pattern
			f.Operation, f.PermissionType = o.operation, o.permission
			if o.principal != "" {
				f.Principal, f.Host = &o.principal, &o.host
			}
			request.Filters = append(request.Filters, f)
		}
	}
	if len(request.Filters) == 0 {
		return nil
	}
	response, err := request.RequestWith(c.ctx, c.client)
	if err != nil {
		return err
	}
	for _, a := range response.Results {
		err = cmp.Or(err, exception(a.ErrorCode, a.ErrorMessage))
		for _, matching := range a.MatchingACLs {
			err = cmp.Or(err, exception(matching.ErrorCode, matching.ErrorMessage))
		}
	}
	return err
}

// confirmRemoval prompts for confirmation before removing the given ACLs of a resource. An empty list means all of its
// ACLs.
func (c *call) confirmRemoval(input *bufio.Reader, r resource, acls []aclEntry) bool {
	if len(acls) > 0 {
		c.printf("Are you sure you want to remove ACLs: \n %s \n from resource filter `%s`? (y/n)\n", formatACLs(acls), r)
	} else {
		c.printf("Are you sure you want to delete all ACLs for resource filter `%s`? (y/n)\n", r)
	}
	reply, _ := input.ReadString('\n')
	return strings.EqualFold(strings.TrimSpace(reply), "y")
}

// listACLs prints the ACLs of the given resources, or of all resources if none is given.
func (c *call) listACLs(of map[resource][]aclEntry) error {
	found, err := c.currentACLs(of)
	if err != nil {
		return err
	}
	for _, who := range c.arguments["principal"] {
		c.printf("ACLs for principal `%s`\n", who)
	}
	for _, r := range sortedResources(found) {
		c.printf("Current ACLs for resource `%s`:\n%s\n\n", r, formatACLs(found[r]))
	}
	return nil
}

// currentACLs fetches the ACLs of the given resources, or of all resources if none is given.
func (c *call) currentACLs(of map[resource][]aclEntry) (map[resource][]aclEntry, error) {
	filters := sortedResources(of)
	if len(filters) == 0 {
		filters = []resource{{kmsg.ACLResourceTypeAny, "", kmsg.ACLResourcePatternTypeAny}}
	}
	found := map[resource][]aclEntry{}
	for _, f := range filters {
		request := kmsg.NewPtrDescribeACLsRequest()
		request.ResourceType, request.ResourcePatternType = f.kind, f.pattern
		request.Operation, request.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
		if f.kind != kmsg.ACLResourceTypeAny {
			request.ResourceName = &f.name
		}
		response, err := request.RequestWith(c.ctx, c.client)
		if err == nil {
			err = exception(response.ErrorCode, response.ErrorMessage)
		}
		if err != nil {
			return nil, err
		}
		for _, r := range response.Resources {
			at := resource{r.ResourceType, r.ResourceName, r.ResourcePatternType}
			for _, a := range r.ACLs {
				if who := c.arguments["principal"]; len(who) == 0 || slices.Contains(who, a.Principal) {
					found[at] = append(found[at], aclEntry{a.Principal, a.Host, a.Operation, a.PermissionType})
				}
			}
		}
	}
	return found, nil
}
