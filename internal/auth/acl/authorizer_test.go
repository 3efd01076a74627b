package acl

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth"
)

const (
	topic   = kmsg.ACLResourceTypeTopic
	cluster = kmsg.ACLResourceTypeCluster
	read    = kmsg.ACLOperationRead
	write   = kmsg.ACLOperationWrite
)

// testAuthorizer changes ACLs as a cluster does and applies the changes to an Authorizer.
type testAuthorizer struct {
	t   testing.TB
	img *metadata.Image
	*Authorizer
}

func newTestAuthorizer(t testing.TB, cfg Config, acls ...string) *testAuthorizer {
	t.Helper()
	level := metadata.FeatureRecord{Name: metadata.FeatureMetadataVersion, Level: 33}
	img, _, err := (&metadata.Image{}).Apply(1, []metadata.Record{level})
	if err != nil {
		t.Fatal(err)
	}
	f := &testAuthorizer{t, img, New(cfg)}
	f.add(acls...)
	return f
}

func (f *testAuthorizer) do(op metadata.Operation) any {
	f.t.Helper()
	d, err := op.Decide(f.img, metadata.Env{})
	if err != nil {
		f.t.Fatal(err)
	}
	img, delta, err := f.img.Apply(f.img.Index+1, d.Records)
	if err != nil {
		f.t.Fatal(err)
	}
	f.img = img
	f.ApplyDelta(delta, img)
	return d.Result
}

// add adds ACLs, each written as "allow User:alice from 10.0.0.0/8 read topic orders", where a name with a * at its end
// is a prefix.
func (f *testAuthorizer) add(acls ...string) {
	f.t.Helper()
	op := metadata.CreateACLs{}
	for _, a := range acls {
		op.ACLs = append(op.ACLs, parse(f.t, a))
	}
	f.create(op)
}

func (f *testAuthorizer) create(op metadata.CreateACLs) {
	f.t.Helper()
	for i, r := range f.do(op).([]*metadata.APIError) {
		if r != nil {
			f.t.Fatalf("creating the ACL %s: %v", op.ACLs[i], r)
		}
	}
}

func (f *testAuthorizer) remove(a metadata.ACL) {
	f.t.Helper()
	f.do(metadata.DeleteACLs{Filters: []metadata.ACLFilter{{ResourceType: a.ResourceType, PatternType: a.PatternType,
		Name: &a.Name, Principal: &a.Principal, Host: &a.Host, Operation: a.Operation, Permission: a.Permission}}})
}

func parse(t testing.TB, s string) (a metadata.ACL) {
	t.Helper()
	var permission, operation, kind string
	if _, err := fmt.Sscanf(s, "%s %s from %s %s %s %s", &permission, &a.Principal, &a.Host, &operation, &kind,
		&a.Name); err != nil {
		t.Fatalf("parsing the ACL %q: %v", s, err)
	}
	p, err := kmsg.ParseACLPermissionType(permission)
	o, err2 := kmsg.ParseACLOperation(operation)
	k, err3 := kmsg.ParseACLResourceType(kind)
	if err != nil || err2 != nil || err3 != nil {
		t.Fatalf("parsing the permission, operation and resource type of %q: %v %v %v", s, err, err2, err3)
	}
	a.Permission, a.Operation, a.ResourceType, a.PatternType = int8(p), int8(o), int8(k), metadata.ACLPatternLiteral
	if name, prefixed := strings.CutSuffix(a.Name, "*"); prefixed && name != "" {
		a.Name, a.PatternType = name, metadata.ACLPatternPrefixed
	}
	return a
}

func client(user, host string) *auth.Session {
	return &auth.Session{Principal: auth.User(user), Host: netip.MustParseAddr(host)}
}

func TestAllowed(t *testing.T) {
	alice := client("alice", "10.1.2.3")
	for _, c := range []struct {
		name string // with the ids of its rules
		acls []string
		who  *auth.Session
		op   kmsg.ACLOperation
		kind kmsg.ACLResourceType
		on   string
		want bool
	}{
		{"ACL-01 nothing is allowed without an entry", nil, alice, read, topic, "orders", false},
		{"ACL-01 a denial beats a permission", []string{"allow User:alice from * read topic orders",
			"deny User:alice from * read topic or*"}, alice, read, topic, "orders", false},
		{"ACL-01 super users are never denied", []string{"deny User:* from * all topic *"}, client("root", "::1"), read,
			topic, "orders", true},
		{"ACL-02 a literal name", []string{"allow User:alice from * read topic orders"}, alice, read, topic, "orders", true},
		{"ACL-02 a literal name is no prefix", []string{"allow User:alice from * read topic orders"}, alice, read, topic,
			"orders2", false},
		{"ACL-02 a prefix", []string{"allow User:alice from * read topic or*",
			"allow User:bob from * read topic ord*"}, alice, read, topic, "orders", true},
		{"ACL-02 a prefix is one of itself", []string{"allow User:alice from * read topic orders*"}, alice, read, topic,
			"orders", true},
		{"ACL-02 every name", []string{"allow User:alice from * read topic *"}, alice, read, topic, "orders", true},
		{"ACL-02 a prefixed asterisk is an asterisk", []string{"allow User:alice from * read topic **"}, alice, read, topic,
			"orders", false},
		{"ACL-02 of another type", []string{"allow User:alice from * read group *"}, alice, read, topic, "orders", false},
		{"ACL-03 everybody", []string{"allow User:* from * read topic orders"}, client("ANONYMOUS", "::1"), read, topic,
			"orders", true},
		{"ACL-03 of another type of principal", []string{"allow Team:alice from * read topic orders"}, alice, read, topic,
			"orders", false},
		{"ACL-03 an address", []string{"allow User:alice from 10.1.2.3 read topic orders"}, alice, read, topic,
			"orders", true},
		{"ACL-03 another address", []string{"allow User:alice from 10.1.2.4 read topic orders"}, alice, read, topic, "orders",
			false},
		{"ACL-03 a denied address", []string{"allow User:alice from * read topic orders",
			"deny User:* from 10.1.2.3 read topic orders"}, alice, read, topic, "orders", false},
		{"ACL-03 an IPv4 address that came over IPv6", []string{"allow User:alice from 10.1.2.3 read topic orders"},
			client("alice", "::ffff:10.1.2.3"), read, topic, "orders", true},
		{"ACL-03 a name of a host never matches", []string{"allow User:alice from localhost read topic orders"},
			client("alice", "127.0.0.1"), read, topic, "orders", false},
		{"ACL-04 who may read may describe", []string{"allow User:alice from * read topic orders"}, alice,
			kmsg.ACLOperationDescribe, topic, "orders", true},
		{"ACL-04 who may alter the cluster may describe it", []string{"allow User:alice from * alter cluster kafka-cluster"},
			alice, kmsg.ACLOperationDescribe, cluster, "kafka-cluster", true},
		{"ACL-04 who may alter configs may describe them", []string{"allow User:alice from * alter_configs topic orders"},
			alice, kmsg.ACLOperationDescribeConfigs, topic, "orders", true},
		{"ACL-04 who may create may not describe", []string{"allow User:alice from * create topic orders"}, alice,
			kmsg.ACLOperationDescribe, topic, "orders", false},
		{"ACL-04 who is denied reading may describe", []string{"allow User:alice from * describe topic orders",
			"deny User:alice from * read topic orders"}, alice, kmsg.ACLOperationDescribe, topic, "orders", true},
		{"ACL-04 who is denied describing may read", []string{"allow User:alice from * read topic orders",
			"deny User:alice from * describe topic orders"}, alice, read, topic, "orders", true},
		{"ACL-05 all operations", []string{"allow User:alice from * all topic orders"}, alice, write, topic, "orders", true},
		{"ACL-05 all are denied", []string{"allow User:alice from * write topic orders",
			"deny User:alice from * all topic orders"}, alice, write, topic, "orders", false},
		{"ACL-13 a range", []string{"allow User:alice from 10.1.9.9/16 read topic orders"}, alice, read, topic,
			"orders", true},
		{"ACL-13 outside of a range", []string{"allow User:alice from 10.2.0.0/16 read topic orders"}, alice, read, topic,
			"orders", false},
		{"ACL-13 a range of IPv6", []string{"allow User:alice from fd00::/8 read topic orders"}, client("alice", "fd12::7"),
			read, topic, "orders", true},
		{"ACL-13 all of IPv4 isn't IPv6", []string{"allow User:alice from 0.0.0.0/0 read topic orders"},
			client("alice", "fd12::7"), read, topic, "orders", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := newTestAuthorizer(t, Config{SuperUsers: []auth.Principal{auth.User("root")}}, c.acls...)
			if got := a.Allowed(c.who, c.op, c.kind, c.on); got != c.want {
				t.Errorf("%s on %s %s is %t", c.op, c.kind, c.on, got)
			}
		})
	}
}

func TestAllowed_ACL_01_open_without_ACL(t *testing.T) {
	alice := client("alice", "::1")
	for _, c := range []struct {
		acl  string
		want bool
	}{
		{"allow User:bob from * read topic payments", true}, {"allow User:bob from * read group *", true},
		{"allow User:bob from * write topic orders", false}, {"deny User:bob from * read topic or*", false},
		{"allow User:bob from 1.1.1.1 write topic *", false},
	} {
		if a := newTestAuthorizer(t, Config{OpenWithoutACL: true}, c.acl); a.Allowed(alice, read, topic, "orders") != c.want {
			t.Errorf("with %q it is %t", c.acl, !c.want)
		}
	}
}

func TestAllowedOnAny_ACL_07(t *testing.T) {
	for _, c := range []struct {
		name string
		open bool
		acls []string
		want bool
	}{
		{"without entries", false, nil, false},
		{"without entries where that means open", true, nil, true},
		{"a topic", false, []string{"allow User:alice from * write topic orders"}, true},
		{"a topic of somebody else", false, []string{"allow User:bob from * write topic orders"}, false},
		{"another operation", false, []string{"allow User:alice from * read topic orders"}, false},
		{"a prefix", false, []string{"allow User:* from * write topic or*"}, true},
		{"every topic", false, []string{"allow User:alice from * write topic *"}, true},
		{"a denied topic", false, []string{"allow User:alice from * write topic orders",
			"deny User:alice from * write topic orders"}, false},
		{"one denied topic of a prefix", false, []string{"allow User:alice from * write topic orders*",
			"deny User:alice from * write topic orders"}, true},
		{"a denied prefix", false, []string{"allow User:alice from * write topic orders*",
			"deny User:* from * write topic or*"}, false},
		{"every topic is denied", false, []string{"allow User:alice from * write topic orders",
			"deny User:alice from * write topic *"}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := newTestAuthorizer(t, Config{OpenWithoutACL: c.open}, c.acls...)
			for range 2 { // the second result is cached
				if got := a.AllowedOnAny(client("alice", "::1"), write, topic); got != c.want {
					t.Errorf("it is %t", got)
				}
			}
		})
	}
}

func TestApplyDelta_ACL_10_takes_effect_immediately(t *testing.T) {
	a := newTestAuthorizer(t, Config{}, "allow User:alice from * write topic payments")
	alice := client("alice", "::1")
	if a.Allowed(alice, write, topic, "orders") || !a.AllowedOnAny(alice, write, topic) {
		t.Fatal("before")
	}
	a.add("allow User:alice from * write topic orders")
	if !a.Allowed(alice, write, topic, "orders") {
		t.Error("the entry doesn't count")
	}
	a.remove(parse(t, "allow User:alice from * write topic orders"))
	a.remove(parse(t, "allow User:alice from * write topic payments"))
	if a.Allowed(alice, write, topic, "orders") || a.AllowedOnAny(alice, write, topic) {
		t.Error("the entry still counts")
	}
}

// model is a reference authorizer that scans all entries.
type model []metadata.ACL

func (m model) allowed(s *auth.Session, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string, open bool) bool {
	found, allowed := false, false
	for _, a := range m {
		if a.ResourceType != int8(kind) || a.Name != name && (a.PatternType != metadata.ACLPatternLiteral || a.Name != "*") &&
			(a.PatternType != metadata.ACLPatternPrefixed || !strings.HasPrefix(name, a.Name)) {
			continue
		}
		found = true
		if a.Principal != s.Principal.String() && a.Principal != "User:*" || !hostMatches(a.Host, s.Host) {
			continue
		}
		ops := []int8{a.Operation}
		if a.Permission == metadata.ACLAllow {
			switch a.Operation {
			case 3, 4, 6, 7:
				ops = append(ops, 8)
			case 11:
				ops = append(ops, 10)
			}
		}
		switch {
		case a.Operation != 2 && !slices.Contains(ops, int8(op)):
		case a.Permission == metadata.ACLDeny:
			return false
		default:
			allowed = true
		}
	}
	return allowed || open && !found
}

func hostMatches(pattern string, host netip.Addr) bool {
	if pattern == "*" || pattern == host.String() {
		return true
	}
	p, err := netip.ParsePrefix(pattern)
	return err == nil && p.Contains(host)
}

// Many short names make the entries overlap. Changes are applied both singly and in batches.
func TestAllowed_matches_a_linear_scan_of_all_entries(t *testing.T) {
	names := []string{"a", "aa", "aaa", "aab", "ab", "abc", "b", "ba", "*", "*a", "c"}
	hosts := []string{"*", "10.0.0.1", "10.0.0.0/8", "10.0.0.0/31", "0.0.0.0/0", "::1", "::/0", "host"}
	users := []string{"User:*", "User:x", "User:y", "Team:x"}
	asked := append([]string{"zz"}, names...)
	for _, name := range names {
		asked = append(asked, name+"~") // only prefixed entries match it
	}
	rapid.Check(t, func(r *rapid.T) {
		open := rapid.Bool().Draw(r, "open")
		f := newTestAuthorizer(t, Config{OpenWithoutACL: open})
		var m model
		acl := rapid.Custom(func(r *rapid.T) metadata.ACL {
			return metadata.ACL{
				ACLPattern: metadata.ACLPattern{ResourceType: rapid.Int8Range(2, 3).Draw(r, "kind"),
					PatternType: rapid.Int8Range(3, 4).Draw(r, "pattern"), Name: rapid.SampledFrom(names).Draw(r, "name")},
				ACLEntry: metadata.ACLEntry{Principal: rapid.SampledFrom(users).Draw(r, "principal"),
					Host: rapid.SampledFrom(hosts).Draw(r, "host"), Operation: rapid.Int8Range(2, 12).Draw(r, "operation"),
					Permission: rapid.SampledFrom([]int8{2, 3, 3, 3}).Draw(r, "permission")},
			}
		})
		for range rapid.IntRange(1, 6).Draw(r, "steps") {
			if len(m) > 0 && rapid.IntRange(0, 2).Draw(r, "remove") == 0 {
				i := rapid.IntRange(0, len(m)-1).Draw(r, "which")
				gone := m[i]
				f.remove(gone)
				m = slices.DeleteFunc(m, func(a metadata.ACL) bool { return a == gone })
			} else {
				more := rapid.SliceOfN(acl, 1, 8).Draw(r, "acls")
				f.create(metadata.CreateACLs{ACLs: more})
				m = append(m, more...)
			}
			for _, user := range []string{"x", "y", "z"} {
				for _, host := range []string{"10.0.0.1", "10.0.0.9", "::1"} {
					s := client(user, host)
					op := kmsg.ACLOperation(rapid.Int8Range(3, 12).Draw(r, "op"))
					onAny := false
					for _, name := range asked {
						want := m.allowed(s, op, topic, name, open)
						onAny = onAny || want
						if got := f.Allowed(s, op, topic, name); got != want {
							r.Fatalf("%s %s on topic %s from %s is %t with %v", user, op, name, host, got, m)
						}
					}
					if got := f.AllowedOnAny(s, op, topic); got != onAny {
						r.Fatalf("%s %s on any topic from %s is %t with %v", user, op, host, got, m)
					}
				}
			}
		}
	})
}

func TestAllowed_allocates_nothing(t *testing.T) {
	a := newTestAuthorizer(t, Config{}, entriesOf(100)...)
	alice := client("alice", "10.1.2.3")
	if n := testing.AllocsPerRun(100, func() { a.Allowed(alice, read, topic, "team-7-orders") }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

// entriesOf returns entries of many teams with prefixes and topics of their own, and a few for all.
func entriesOf(n int) []string {
	acls := []string{"allow User:alice from * read topic team-7-*", "deny User:* from 192.168.0.0/16 write topic *"}
	for i := len(acls); i < n; i++ {
		switch i % 3 {
		case 0:
			acls = append(acls, fmt.Sprintf("allow User:user-%d from * all topic team-%d-*", i, i))
		case 1:
			acls = append(acls, fmt.Sprintf("allow User:user-%d from 10.0.0.0/8 read topic team-%d-orders", i, i%1000))
		default:
			acls = append(acls, fmt.Sprintf("allow User:user-%d from * write topic shared", i))
		}
	}
	return acls
}

func BenchmarkAllowed(b *testing.B) {
	for _, n := range []int{10, 10_000} {
		a := newTestAuthorizer(b, Config{}, entriesOf(n)...)
		alice := client("alice", "10.1.2.3")
		for _, on := range []string{"team-7-orders", "shared", "nobodys-topic"} {
			b.Run(fmt.Sprintf("%d/%s", n, on), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					a.Allowed(alice, read, topic, on)
				}
			})
		}
	}
}
