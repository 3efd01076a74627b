package cases

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

// acls covers the authorizer itself: the three APIs of ACLs, and which entries apply.
func acls(l *diff.List) {
	l.EachSecure("ACL/life", "ACL-12 ACL-14", diff.Range(1, 3), func(t *diff.T, v int16) {
		c := t.Dial()
		topic, principal := t.Name("t"), "User:"+t.Name("alice")
		create := aclsFor(principal, "read topic "+topic, "write topic "+topic, "read topic "+topic+"-*", "read topic "+topic)
		diff.Do(c, "create", v, create)
		kit.AwaitACLs(t, c, principal, 3)
		diff.Do(c, "create again", v, create)
		for _, d := range []struct {
			name   string
			change func(*kmsg.DescribeACLsRequest)
		}{
			{"any", func(*kmsg.DescribeACLsRequest) {}},
			{"name", func(r *kmsg.DescribeACLsRequest) { r.ResourceName = &topic }},
			{"match", func(r *kmsg.DescribeACLsRequest) { r.ResourcePatternType, r.ResourceName = 2, new(topic+"-x") }},
			{"literal", func(r *kmsg.DescribeACLsRequest) { r.ResourcePatternType = 3 }},
			{"prefixed", func(r *kmsg.DescribeACLsRequest) { r.ResourcePatternType, r.ResourceName = 4, new(topic+"-") }},
			{"operation", func(r *kmsg.DescribeACLsRequest) { r.Operation = kmsg.ACLOperationWrite }},
			{"host", func(r *kmsg.DescribeACLsRequest) { r.Host = new("127.0.0.1") }},
			{"denials", func(r *kmsg.DescribeACLsRequest) { r.PermissionType = kmsg.ACLPermissionTypeDeny }},
		} {
			diff.Do(c, "describe "+d.name, v, describeACLs(func(r *kmsg.DescribeACLsRequest) {
				r.Principal = &principal
				d.change(r)
			}), diff.Unordered("Resources", "Resources[].ACLs"))
		}
		remove := kmsg.NewPtrDeleteACLsRequest()
		one := kmsg.NewDeleteACLsRequestFilter()
		one.ResourceType, one.ResourcePatternType, one.Operation, one.PermissionType = 1, 1, kmsg.ACLOperationWrite, 1
		one.Principal = &principal
		all := one
		all.Operation = kmsg.ACLOperationAny
		remove.Filters = append(remove.Filters, one, all)
		diff.Do(c, "delete", v, remove, diff.Unordered("Results[].MatchingACLs"))
		kit.AwaitACLs(t, c, principal, 0)
		diff.Do(c, "delete again", v, remove)
	})
	l.AddSecure("ACL/refused", "ACL-14", func(t *diff.T) {
		c := t.Dial()
		principal := "User:" + t.Name("alice")
		good := kit.ACL("read topic " + t.Name("t"))
		good.Principal = principal
		var rows []kmsg.CreateACLsRequestCreation
		for _, change := range []func(*kmsg.CreateACLsRequestCreation){
			func(*kmsg.CreateACLsRequestCreation) {},
			func(a *kmsg.CreateACLsRequestCreation) { a.ResourceName = "" },
			func(a *kmsg.CreateACLsRequestCreation) { a.ResourceType = kmsg.ACLResourceTypeCluster },
			func(a *kmsg.CreateACLsRequestCreation) { a.Principal = "alice" },
			func(a *kmsg.CreateACLsRequestCreation) { a.Host = "" },
			func(a *kmsg.CreateACLsRequestCreation) { a.Host = "10.0.0.0/33" },
			func(a *kmsg.CreateACLsRequestCreation) { a.Host = "10.0.0.0/8" },
			func(a *kmsg.CreateACLsRequestCreation) { a.Host = "::1/x" },
			func(a *kmsg.CreateACLsRequestCreation) { a.Host = "no.such.host" },
			func(a *kmsg.CreateACLsRequestCreation) { a.ResourceType, a.Operation = 3, kmsg.ACLOperationCreate },
		} {
			row := good
			change(&row)
			rows = append(rows, row)
		}
		req := kmsg.NewPtrCreateACLsRequest()
		req.Creations = rows
		diff.Do(c, "create", 3, req)
		kit.AwaitACLs(t, c, principal, 4)
		remove := kmsg.NewPtrDeleteACLsRequest()
		f := kmsg.NewDeleteACLsRequestFilter()
		f.ResourceType, f.ResourcePatternType, f.Operation, f.PermissionType, f.Principal = 1, 1, 1, 1, &principal
		remove.Filters = append(remove.Filters, f)
		diff.Do(c, "delete", 3, remove, diff.Unordered("Results[].MatchingACLs"))
	})
	for name, change := range map[string]func(*kmsg.CreateACLsRequestCreation){
		"operation":  func(a *kmsg.CreateACLsRequestCreation) { a.Operation = kmsg.ACLOperationAny },
		"pattern":    func(a *kmsg.CreateACLsRequestCreation) { a.ResourcePatternType = 2 },
		"type":       func(a *kmsg.CreateACLsRequestCreation) { a.ResourceType = kmsg.ACLResourceTypeAny },
		"permission": func(a *kmsg.CreateACLsRequestCreation) { a.PermissionType = kmsg.ACLPermissionTypeAny },
	} {
		l.AddSecure("ACL/any_"+name, "ACL-14", func(t *diff.T) {
			req := aclsFor("User:"+t.Name("alice"), "read topic "+t.Name("t"))
			change(&req.Creations[0])
			diff.Do(t.Dial(), "create", 3, req)
		})
	}
	for name, change := range map[string]func(*kmsg.CreateACLsRequestCreation){
		"operation":  func(a *kmsg.CreateACLsRequestCreation) { a.Operation = 88 },
		"pattern":    func(a *kmsg.CreateACLsRequestCreation) { a.ResourcePatternType = 77 },
		"type":       func(a *kmsg.CreateACLsRequestCreation) { a.ResourceType = 99 },
		"permission": func(a *kmsg.CreateACLsRequestCreation) { a.PermissionType = 9 },
	} {
		l.AddSecure("ACL/unknown_"+name, "ACL-14", func(t *diff.T) {
			req := aclsFor("User:"+t.Name("alice"), "read topic "+t.Name("t"))
			a := &req.Creations[0]
			change(a)
			diff.Try(t.Dial(), "create", 3, req)
			diff.Try(t.Dial(), "describe", 3, describeACLs(func(r *kmsg.DescribeACLsRequest) {
				r.ResourceType, r.ResourcePatternType, r.Operation, r.PermissionType = a.ResourceType,
					a.ResourcePatternType, a.Operation, a.PermissionType
			}))
			remove := kmsg.NewPtrDeleteACLsRequest()
			f := kmsg.NewDeleteACLsRequestFilter()
			f.ResourceType, f.ResourcePatternType, f.Operation, f.PermissionType = a.ResourceType, a.ResourcePatternType,
				a.Operation, a.PermissionType
			remove.Filters = append(remove.Filters, f)
			diff.Try(t.Dial(), "delete", 3, remove)
		})
	}
	entries(l)
}

func aclsFor(principal string, permissions ...string) *kmsg.CreateACLsRequest {
	req := kmsg.NewPtrCreateACLsRequest()
	for _, permission := range permissions {
		acl := kit.ACL(permission)
		acl.Principal = principal
		req.Creations = append(req.Creations, acl)
	}
	return req
}

// entries checks what some ACLs allow. The description of a topic lists all authorized operations on it.
func entries(l *diff.List) {
	for name, c := range map[string]struct{ may, mayNot []string }{
		"read":               {may: []string{"read topic T"}},
		"create":             {may: []string{"create topic T", "describe_configs topic T"}},
		"alter_configs":      {may: []string{"describe topic T", "alter_configs topic T"}},
		"all":                {may: []string{"all topic T"}},
		"prefix":             {may: []string{"write topic T*"}},
		"shorter_prefix":     {may: []string{"write topic t-*", "alter topic T*"}},
		"longer_name":        {may: []string{"write topic Tx"}},
		"everything":         {may: []string{"delete topic *"}},
		"denied_reading":     {may: []string{"all topic T"}, mayNot: []string{"read topic T"}},
		"denied_describing":  {may: []string{"all topic T"}, mayNot: []string{"describe topic T"}},
		"denied_by_prefix":   {may: []string{"all topic T"}, mayNot: []string{"alter topic T*"}},
		"denied_as_a_whole":  {may: []string{"all topic T"}, mayNot: []string{"all topic *"}},
		"cluster_create":     {may: []string{"create cluster"}},
		"of_another_type":    {may: []string{"read group T"}},
		"cluster_of_a_topic": {may: []string{"alter cluster", "describe topic T"}},
	} {
		l.AddSecure("ACL/entries/"+name, "ACL-01 ACL-02 ACL-04 ACL-05", func(t *diff.T) {
			topic := kit.NewTopic(t, t.Dial(), "t", 1)
			u := kit.NewUser(t, "alice")
			u.May(onTopic(c.may, topic.Name)...)
			u.MayNot(onTopic(c.mayNot, topic.Name)...)
			req := kit.Metadata(topic.Name)
			req.IncludeTopicAuthorizedOperations, req.IncludeClusterAuthorizedOperations = true, true
			diff.Do(u.Dial(), "metadata", 9, req)
		})
	}
}

// onTopic puts a topic's name in place of T.
func onTopic(permissions []string, topic string) (on []string) {
	for _, permission := range permissions {
		head, name := permission[:len(permission)-len(lastWord(permission))], lastWord(permission)
		if len(name) > 0 && name[0] == 'T' {
			name = topic + name[1:]
		}
		on = append(on, head+name)
	}
	return on
}

func lastWord(s string) string {
	var first, second, last string
	_, _ = fmt.Sscan(s, &first, &second, &last)
	return last
}
