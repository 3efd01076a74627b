package metadata

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/released"
)

const (
	topicType int8 = 2
	groupType int8 = 3
	anyType   int8 = 1
	readOp    int8 = 3
	writeOp   int8 = 4
	anyOp     int8 = 1
)

func aclOf(kind, pattern int8, name, principal, host string, operation, permission int8) ACL {
	return ACL{ACLPattern{kind, pattern, name}, ACLEntry{principal, host, operation, permission}}
}

// reader lets everybody read a topic.
func reader(topic string) ACL {
	return aclOf(topicType, ACLPatternLiteral, topic, "User:*", "*", readOp, ACLAllow)
}

func withRanges(t testing.TB) *Image {
	t.Helper()
	return adminImage(t, 1, FeatureRecord{FeatureMetadataVersion, featureLevelACLRanges})
}

func withACLs(t testing.TB, acls ...ACL) *Image {
	t.Helper()
	results, img := decide[[]*APIError](t, withRanges(t), CreateACLs{acls})
	for i, r := range results {
		if r != nil {
			t.Fatalf("creating the ACL %s: got the error %q, want none", acls[i], r)
		}
	}
	return img
}

func TestReleased_ACLs_keep_their_text_form(t *testing.T) {
	acls := []ACL{
		aclOf(topicType, ACLPatternPrefixed, "orders-", "User:alice", "10.0.0.0/8", readOp, ACLAllow),
		aclOf(groupType, ACLPatternLiteral, "with a space", `User:CN="Big, Inc",C=DE`, "*", 2, ACLDeny),
		aclOf(4, ACLPatternLiteral, "kafka-cluster", "User:", "a \"host\"\n", 12, ACLAllow),
		aclOf(5, ACLPatternLiteral, "*", "Service:x:y", "::1", 15, ACLAllow),
		aclOf(6, ACLPatternLiteral, "id", "User:a", "*", 8, ACLAllow),
		aclOf(7, ACLPatternLiteral, "User:bob", "User:a", "*", 13, ACLAllow),
	}
	for operation := readOp; int(operation) < len(aclOperation); operation++ {
		acls = append(acls, aclOf(topicType, ACLPatternLiteral, "t", "User:a", "*", operation, ACLAllow))
	}
	var lines []string
	for _, a := range acls {
		lines = append(lines, fmt.Sprintf("%d %s: %s\n", resourceACL, a.resource().Name, a.key()))
	}
	form := released.Form(t, "acls.txt", []byte(strings.Join(lines, "")))
	var got []ACL
	for line := range strings.Lines(string(form)) {
		pattern, entry, _ := strings.Cut(strings.TrimSuffix(strings.TrimPrefix(line, "-2 "), "\n"), ": ")
		p, ok := ACLPatternOf(ConfigResource{Type: -2, Name: pattern})
		e, entryOK := parseACLEntry(entry)
		if !ok || !entryOK {
			t.Errorf("parsing %q: got ok %v for the pattern and %v for the entry, want both", line, ok, entryOK)
		}
		got = append(got, ACL{p, e})
	}
	released.Same(t, "acls.txt", got, acls)
}

func TestACLs_with_words_of_later_versions_are_ignored(t *testing.T) {
	key := "ALLOW TELEPORT \"*\" User:a"
	img, _ := mustApply(t, withACLs(t, reader("orders")),
		ConfigRecord{reader("orders").resource(), key, new("")},
		ConfigRecord{resourceACL.named("PLANET LITERAL mars"), key, new("")},
		ConfigRecord{resourceACL.named(""), "", new("")})

	got := slices.Collect(img.ACLs(ACLFilter{anyType, aclPatternAny, nil, nil, nil, anyOp, aclAny}))
	expect.Equal(t, "ACLs", got, []ACL{reader("orders")})
}

func TestCreateACLs_ACL_14_rejects_bad_entries_individually(t *testing.T) {
	good := reader("orders")
	bad := func(change func(*ACL)) ACL { a := good; change(&a); return a }
	long := strings.Repeat("x", maxACLLength)
	for i, c := range []struct {
		acl   ACL
		kafka *kerr.Error
		text  string
	}{
		{good, nil, ""},
		{bad(func(a *ACL) { a.Operation = 15 }), nil, ""},
		{bad(func(a *ACL) { a.ResourceType, a.Operation = groupType, 5 }), nil, ""},
		{bad(func(a *ACL) { a.Host = "an.example" }), nil, ""},
		{bad(func(a *ACL) { a.Host = "127.0.2.1/24" }), nil, ""},
		{bad(func(a *ACL) { a.Principal = ":x" }), nil, ""},
		{bad(func(a *ACL) { a.ResourceType = 4 }), kerr.InvalidRequest,
			"The only valid name for the CLUSTER resource is kafka-cluster"},
		{bad(func(a *ACL) { a.Name = "" }), kerr.InvalidRequest, "Invalid empty resource name"},
		{bad(func(a *ACL) { a.ResourceType = anyType }), kerr.InvalidRequest, "Invalid resourceType ANY"},
		{bad(func(a *ACL) { a.PatternType = aclPatternAny }), kerr.InvalidRequest, "Invalid patternType ANY"},
		{bad(func(a *ACL) { a.PatternType = aclPatternMatch }), kerr.InvalidRequest, "Invalid patternType MATCH"},
		{bad(func(a *ACL) { a.Operation = anyOp }), kerr.InvalidRequest, "Invalid operation ANY"},
		{bad(func(a *ACL) { a.Operation = 16 }), kerr.InvalidRequest, "Invalid operation UNKNOWN"},
		{bad(func(a *ACL) { a.Permission = aclAny }), kerr.InvalidRequest, "Invalid permissionType ANY"},
		{bad(func(a *ACL) { a.Principal = "alice" }), kerr.InvalidRequest,
			"Could not parse principal from `alice` (no colon is present separating the principal type from the principal name)"},
		{bad(func(a *ACL) { a.Host = "" }), kerr.InvalidRequest, "Host pattern cannot be null or empty"},
		{bad(func(a *ACL) { a.Host = "10.0.0.0/33" }), kerr.InvalidRequest,
			"Invalid CIDR notation '10.0.0.0/33': Value [33] not in range [0,32]"},
		{bad(func(a *ACL) { a.Name = long }), kerr.InvalidRequest, ""},
	} {
		results, img := decide[[]*APIError](t, withRanges(t), CreateACLs{[]ACL{c.acl, reader("beside"), c.acl}})
		name := fmt.Sprintf("ACL %d (%.100s)", i, c.acl)
		checkAPIError(t, "creating "+name, results[0], c.kafka, c.text)
		checkAPIError(t, "creating a valid ACL beside "+name, results[1], nil, "")
		checkAPIError(t, "creating the duplicate of "+name, results[2], c.kafka, c.text)
		want := 1
		if c.kafka == nil {
			want = 2
		}
		expect.Equal(t, "ACLs after the request with "+name, img.NumACLs(), want)
	}

	old := adminImage(t, 1, FeatureRecord{FeatureMetadataVersion, featureLevelACLRanges - 1})
	results, _ := decide[[]*APIError](t, old, CreateACLs{[]ACL{bad(func(a *ACL) { a.Host = "10.0.0.0/8" })}})
	checkAPIError(t, "a CIDR host at an older metadata version", results[0], kerr.UnsupportedVersion,
		"CIDR-based ACL host patterns require metadata version 4.4-IV1 or higher.")
}

func TestCreateACLs_ACL_14_too_many_are_rejected(t *testing.T) {
	many := func(from, n int) (op CreateACLs) {
		for i := range n {
			op.ACLs = append(op.ACLs, reader(fmt.Sprint("t", from+i)))
		}
		return op
	}
	img := withRanges(t)

	results, next := decide[[]*APIError](t, img, many(0, MaxACLsPerRequest+1))
	checkAPIError(t, "first ACL of too large a request", results[0], kerr.PolicyViolation,
		"Unable to perform excessively large batch operation.")
	checkAPIError(t, "last ACL of too large a request", results[MaxACLsPerRequest], kerr.PolicyViolation, "")
	expect.Equal(t, "ACLs after too large a request", next.NumACLs(), 0)

	for i := range MaxACLs / MaxACLsPerRequest {
		_, img = decide[[]*APIError](t, img, many(i*MaxACLsPerRequest, MaxACLsPerRequest))
	}
	results, img = decide[[]*APIError](t, img, CreateACLs{[]ACL{reader("t1"), reader("new")}})
	checkAPIError(t, "an existing ACL at the cluster's limit", results[0], nil, "")
	checkAPIError(t, "a new ACL at the cluster's limit", results[1], kerr.PolicyViolation,
		"The cluster would exceed the limit of 100000 ACLs.")
	expect.Equal(t, "ACLs at the cluster's limit", img.NumACLs(), MaxACLs)

	_, err := DeleteACLs{[]ACLFilter{{topicType, aclPatternAny, nil, nil, nil, anyOp, aclAny}}}.Decide(img, adminEnv())
	checkRejection(t, "deleting all ACLs", err, kerr.InvalidRequest,
		"Cannot remove more than 10000 acls in a single delete operation.")
}

func TestDeleteACLs_ACL_12_deletes_what_its_filters_match(t *testing.T) {
	literal, prefixed := reader("orders"), reader("or")
	prefixed.PatternType = ACLPatternPrefixed
	every, group, writer := reader(AnyACLName), reader("orders"), reader("orders")
	group.ResourceType = groupType
	writer.Operation, writer.Permission, writer.Principal, writer.Host = writeOp, ACLDeny, "User:bob", "10.0.0.1"
	asterisk := reader(AnyACLName)
	asterisk.PatternType = ACLPatternPrefixed
	all := []ACL{literal, prefixed, every, group, writer, asterisk}
	img := withACLs(t, all...)
	for _, c := range []struct {
		name   string
		filter ACLFilter
		want   []ACL
	}{
		{"everything", ACLFilter{anyType, aclPatternAny, nil, nil, nil, anyOp, aclAny}, all},
		{"match without a name", ACLFilter{topicType, aclPatternMatch, nil, nil, nil, anyOp, aclAny},
			[]ACL{literal, prefixed, every, writer, asterisk}},
		{"what applies to a name", ACLFilter{topicType, aclPatternMatch, new("orders"), nil, nil, anyOp, aclAny},
			[]ACL{literal, prefixed, every, writer}},
		{"any pattern of that name", ACLFilter{topicType, aclPatternAny, new("orders"), nil, nil, anyOp, aclAny},
			[]ACL{literal, writer}},
		{"any pattern of any type of that name", ACLFilter{anyType, aclPatternAny, new("orders"), nil, nil, anyOp, aclAny},
			[]ACL{literal, writer, group}},
		{"the asterisk", ACLFilter{topicType, aclPatternAny, new("*"), nil, nil, anyOp, aclAny}, []ACL{every, asterisk}},
		{"a prefix", ACLFilter{topicType, ACLPatternPrefixed, new("or"), nil, nil, anyOp, aclAny}, []ACL{prefixed}},
		{"a principal", ACLFilter{anyType, aclPatternAny, nil, new("User:bob"), nil, anyOp, aclAny}, []ACL{writer}},
		{"a host", ACLFilter{anyType, aclPatternAny, nil, nil, new("10.0.0.1"), anyOp, aclAny}, []ACL{writer}},
		{"an operation", ACLFilter{anyType, aclPatternAny, nil, nil, nil, writeOp, aclAny}, []ACL{writer}},
		{"a permission", ACLFilter{anyType, aclPatternAny, nil, nil, nil, anyOp, ACLDeny}, []ACL{writer}},
		{"nothing", ACLFilter{anyType, aclPatternAny, new("or"), new("User:bob"), nil, anyOp, aclAny}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			results, next := decide[[]DeletedACLs](t, img, DeleteACLs{[]ACLFilter{c.filter, c.filter}})
			slices.SortFunc(c.want, ACL.Compare)
			expect.Equal(t, "ACLs that the first filter deleted", results[0].ACLs, c.want, cmpopts.EquateEmpty())
			expect.Equal(t, "ACLs that the same filter deleted again", results[1].ACLs, c.want, cmpopts.EquateEmpty())
			left := slices.Collect(next.ACLs(ACLFilter{anyType, aclPatternAny, nil, nil, nil, anyOp, aclAny}))
			expect.Equal(t, "ACLs left", len(left), len(all)-len(c.want))
			expect.Equal(t, "NumACLs", next.NumACLs(), len(left))
		})
	}

	unknown, _ := decide[[]DeletedACLs](t, img, DeleteACLs{[]ACLFilter{{99, aclPatternAny, nil, nil, nil, anyOp, aclAny},
		{anyType, 5, nil, nil, nil, anyOp, aclAny}, {anyType, aclPatternMatch, nil, nil, nil, 88, aclAny},
		{anyType, aclPatternAny, nil, nil, nil, anyOp, 9}}})
	for i, want := range []string{"Unknown patternFilter.", "Unknown patternFilter.", "Unknown entryFilter.",
		"Unknown entryFilter."} {
		checkAPIError(t, fmt.Sprint("invalid filter ", i), unknown[i].Err, kerr.InvalidRequest, want)
	}

	nobodys := ACLFilter{anyType, aclPatternAny, nil, new("User:x"), nil, anyOp, aclAny}
	filters := slices.Repeat([]ACLFilter{nobodys}, maxACLSearches+1)
	results, _ := decide[[]DeletedACLs](t, img, DeleteACLs{filters})
	checkAPIError(t, "last filter within the limit", results[maxACLSearches-1].Err, nil, "")
	checkAPIError(t, "first filter beyond the limit", results[maxACLSearches].Err, kerr.PolicyViolation, "")
}

// The messages are Kafka's.
func TestParseHostRange_ACL_13_accepts_and_rejects_what_Kafka_does(t *testing.T) {
	for s, want := range map[string]string{
		"10.1.2.3/8": "10.0.0.0/8", "010.0.0.0/08": "10.0.0.0/8", "0.0.0.0/0": "0.0.0.0/0", "10.0.0.1/32": "10.0.0.1/32",
		"::/0": "::/0", "fe80::1%eth0/64": "fe80::/64", "[::1]/64": "::/64", "::1/+5": "::/5", "::1/064": "::/64",
		"10.0.0.0/33": "Value [33] not in range [0,32]", "10.0.0.300/8": "Value [300] not in range [0,255]",
		"10.0.0/8": "Could not parse [10.0.0/8]", "10.0.0.0/": "Could not parse [10.0.0.0/]", "/8": "Could not parse [/8]",
		"10.0.0.0/+8": "Could not parse [10.0.0.0/+8]", "10.0.0.0/008": "Could not parse [10.0.0.0/008]",
		" 10.0.0.0/8": "Could not parse [ 10.0.0.0/8]", "foo/bar": "Could not parse [foo/bar]",
		"0010.0.0.0/8": "Could not parse [0010.0.0.0/8]",
		"::1/129":      "Could not parse [::1/129] - prefix length must be between 0 and 128",
		"::1/-1":       "Could not parse [::1/-1] - prefix length must be between 0 and 128",
		"::1/x":        "Could not parse [::1/x] - invalid prefix length",
		"::1/":         "Could not parse [::1/] - invalid prefix length",
		"::1/8/9":      "Could not parse [::1/8/9] - invalid prefix length", "g::/8": "Could not parse [g::]",
		"::ffff:10.0.0.0/104": "Could not parse [::ffff:10.0.0.0] - not an IPv6 address",
	} {
		prefix, err := ParseHostRange(s)
		got := prefix.String()
		if err != nil {
			got = err.Error()
		}
		expect.Equal(t, fmt.Sprintf("range or error for %q", s), got, want)
	}
}

// Who may change settings must not become a super user that way. Kafka accepts the change, and nothing happens.
func TestAlterConfigs_ACL_01_super_users_are_set_at_the_start(t *testing.T) {
	for _, name := range []string{"", "1"} {
		for _, key := range []string{"super.users", "allow.everyone.if.no.acl.found", "authorizer.class.name"} {
			results, _ := decide[[]*APIError](t, adminImage(t, 1), AlterConfigs{Incremental: true, NodeID: 1,
				Resources: []ConfigAlteration{{Resource: ConfigResource{ResourceBroker, name},
					Changes: []ConfigChange{{Key: key, Value: new("User:alice")}}}}})
			checkAPIError(t, fmt.Sprintf("setting %s for the broker %q", key, name), results[0], kerr.InvalidRequest,
				"Cannot update these configs dynamically: ["+key+"]")
		}
	}
}
