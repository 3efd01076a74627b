package handlers

import (
	"slices"
	"strings"
	"sync"

	"github.com/kbroker/kbroker/internal/auth"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// rights is an authorizer for tests. It grants every client the permissions in its rules, and no others:
//
//	b.h.Authorizer = allow("read topic orders", "describe topic pay*", "alter cluster")
//
// A rule is an operation, a resource type and a name, as kmsg parses them ("describe_configs group g"). A name that
// ends with * is a prefix. The cluster needs no name. As in Kafka, Read, Write, Delete and Alter imply Describe, and
// AlterConfigs implies DescribeConfigs (ACL-04).
type rights struct {
	mu    sync.Mutex
	rules []rule
	asked []string
}

type rule struct {
	op   kmsg.ACLOperation
	kind kmsg.ACLResourceType
	name string
}

func allow(rules ...string) *rights {
	a := new(rights)
	a.set(rules...)
	return a
}

// set replaces all rules.
func (a *rights) set(rules ...string) {
	parsed := make([]rule, 0, len(rules))
	for _, text := range rules {
		f := strings.Fields(text)
		if len(f) == 2 && f[1] == "cluster" {
			f = append(f, clusterResource)
		}
		if len(f) != 3 {
			panic("not a rule: " + text)
		}
		op, err := kmsg.ParseACLOperation(f[0])
		if err != nil {
			panic(err)
		}
		kind, err := kmsg.ParseACLResourceType(f[1])
		if err != nil {
			panic(err)
		}
		parsed = append(parsed, rule{op, kind, f[2]})
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.rules = parsed
}

// checks returns the authorization checks since the last call, in order, formatted as rules.
func (a *rights) checks() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	asked := a.asked
	a.asked = nil
	return asked
}

// Allowed implements Authorizer.
func (a *rights) Allowed(_ *auth.Session, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
	return a.any(op, kind, name, func(r rule) bool {
		prefix, isPrefix := strings.CutSuffix(r.name, "*")
		return r.name == name || (isPrefix && strings.HasPrefix(name, prefix))
	})
}

// AllowedOnAny implements Authorizer.
func (a *rights) AllowedOnAny(_ *auth.Session, op kmsg.ACLOperation, kind kmsg.ACLResourceType) bool {
	return a.any(op, kind, "(any)", func(rule) bool { return true })
}

func (a *rights) any(op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string, matches func(rule) bool) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.asked = append(a.asked, strings.ToLower(op.String()+" "+kind.String()+" ")+name)
	return slices.ContainsFunc(a.rules, func(r rule) bool { return r.kind == kind && includes(r.op, op) && matches(r) })
}

// includes reports whether the permission for one operation implies another.
func includes(allowed, op kmsg.ACLOperation) bool {
	switch {
	case allowed == op || allowed == kmsg.ACLOperationAll:
		return true
	case op == kmsg.ACLOperationDescribe:
		return allowed == kmsg.ACLOperationRead || allowed == kmsg.ACLOperationWrite ||
			allowed == kmsg.ACLOperationDelete || allowed == kmsg.ACLOperationAlter
	case op == kmsg.ACLOperationDescribeConfigs:
		return allowed == kmsg.ACLOperationAlterConfigs
	}
	return false
}
