package kafka_test

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/cli/kafka"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func startWithAuthorizer(t *testing.T) *kbrokertest.Broker {
	t.Helper()
	return kbrokertest.Start(t, kbrokertest.Set("super.users", "User:ANONYMOUS"),
		kbrokertest.Set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"))
}

// aclsOf returns all ACLs as RESOURCE:OPERATION, sorted.
func aclsOf(t *testing.T, b *kbrokertest.Broker) string {
	t.Helper()
	request := kmsg.DescribeACLsRequest{ResourceType: kmsg.ACLResourceTypeAny, Operation: kmsg.ACLOperationAny,
		ResourcePatternType: kmsg.ACLResourcePatternTypeAny, PermissionType: kmsg.ACLPermissionTypeAny}
	var all []string
	for _, r := range testkit.Must(request.RequestWith(t.Context(), testkit.ClientOf(t, b.Addr()))).Resources {
		for _, a := range r.ACLs {
			all = append(all, fmt.Sprint(r.ResourceName, ":", a.Operation))
		}
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

const (
	addForAlice              = "kafka-acls --add --allow-principal User:alice "
	ofProducer, ofConsumer   = "t:CREATE t:DESCRIBE t:WRITE", "t:DESCRIBE t:READ"
	noResourceOfTheShorthand = "you must specify a --topic"
)

func TestACLs_grant_nothing_on_a_resource_that_Kafkas_tool_ignores(t *testing.T) {
	b := startWithAuthorizer(t)
	for options, want := range map[string]string{
		"--producer --topic t --group *":                                  ofProducer,
		"--producer --topic t --cluster --user-principal User:bob":        ofProducer,
		"--consumer --topic t --group g --cluster --transactional-id x":   "g:READ " + ofConsumer,
		"--consumer --topic t --idempotent":                               ofConsumer,
		"--producer --topic t --cluster --operation Describe":             "kafka-cluster:DESCRIBE " + ofProducer,
		"--producer --topic t --cluster --resource-pattern-type prefixed": ofProducer,
	} {
		b.Reset(t)
		runClient(t, b, "", addForAlice+options).succeeds(t)
		expect.Equal(t, "ACLs of "+options, aclsOf(t, b), want)
	}

	b.Reset(t)
	runClient(t, b, "", addForAlice+"--producer --group g").failsWith(t, noResourceOfTheShorthand)
	runClient(t, b, "", addForAlice+"--consumer --cluster").failsWith(t, noResourceOfTheShorthand)
	runClient(t, b, "", addForAlice+"--idempotent --topic t").failsWith(t, "only available if --producer")
	runClient(t, b, "", addForAlice+"--consumer --topic t --group", "").failsWith(t, "must not be empty")
	expect.Equal(t, "ACLs of rejected commands", aclsOf(t, b), "")
}

func TestACLs_grant_what_a_line_plainly_says(t *testing.T) {
	b := startWithAuthorizer(t)
	for options, want := range map[string]string{
		"--producer --topic t --idempotent":                             "kafka-cluster:IDEMPOTENT_WRITE " + ofProducer,
		"--producer --transactional-id x":                               "x:DESCRIBE x:WRITE",
		"--consumer --topic t":                                          ofConsumer,
		"--consumer --group g":                                          "g:READ",
		"--producer --consumer --topic t --group g":                     "g:READ t:CREATE t:DESCRIBE t:READ t:WRITE",
		"--producer --topic t --group g --operation Describe":           "g:DESCRIBE " + ofProducer,
		"--topic t --cluster":                                           "kafka-cluster:ALL t:ALL",
		"--cluster --operation Create --resource-pattern-type prefixed": "kafka-cluster:CREATE",
	} {
		b.Reset(t)
		runClient(t, b, "", addForAlice+options).succeeds(t)
		expect.Equal(t, "ACLs of "+options, aclsOf(t, b), want)
	}
}

func TestACLs_an_explicit_cluster_counts_beside_every_pattern_type(t *testing.T) {
	b := startWithAuthorizer(t)
	for added, filters := range map[string][]string{"literal": {"literal", "any", "match"}, "prefixed": {"prefixed"}} {
		for _, filter := range filters {
			const resources = "--topic t --cluster --resource-pattern-type "
			runClient(t, b, "", addForAlice+resources+added).succeeds(t)
			expect.Equal(t, "ACLs after --add with "+added, aclsOf(t, b), "kafka-cluster:ALL t:ALL")

			listed := runClient(t, b, "", "kafka-acls --list "+resources+filter).succeeds(t)
			expect.Equal(t, "whether --list with "+filter+" has the cluster", strings.Contains(listed, "kafka-cluster"), true)

			runClient(t, b, "", "kafka-acls --remove --force --topic t --resource-pattern-type "+filter).succeeds(t)
			expect.Equal(t, "ACLs after --remove without --cluster", aclsOf(t, b), "kafka-cluster:ALL")
			runClient(t, b, "", "kafka-acls --remove --force "+resources+filter).succeeds(t)
			expect.Equal(t, "ACLs after --remove with "+filter, aclsOf(t, b), "")
		}
	}
}

func TestACLs_remove_only_what_Kafkas_tool_removes(t *testing.T) {
	b := startWithAuthorizer(t)
	runClient(t, b, "", addForAlice+"--topic t --group g --cluster --transactional-id x").succeeds(t)
	const remove, others = "kafka-acls --remove --force ", "g:ALL kafka-cluster:ALL "

	runClient(t, b, "", remove+"--topic t --principal User:bob").failsWith(t, "only available if --list")
	for _, options := range []string{"--producer --group g", "--allow-principal User:alice --producer --group g",
		"--consumer --topic t", "--producer --topic t --group g --operation Read"} {
		runClient(t, b, "", remove+options).failsWith(t, noResourceOfTheShorthand)
	}
	runClient(t, b, "", remove+"--topic other --idempotent").failsWith(t, "only available if --producer")
	runClient(t, b, "", remove+"--allow-principal User:alice --producer --topic t --group g").succeeds(t)
	runClient(t, b, "", remove+"--transactional-id", " x").succeeds(t)
	expect.Equal(t, "ACLs", aclsOf(t, b), others+"t:ALL x:ALL")
	expect.Equal(t, "list of an empty topic", runClient(t, b, "", "kafka-acls --list --topic", "").succeeds(t), "")

	runClient(t, b, "", remove+"--producer --topic t --group g --cluster").succeeds(t)
	expect.Equal(t, "ACLs after a shorthand without a principal", aclsOf(t, b), others+"x:ALL")
}

func TestACLs_remove_with_force_leaves_the_input_of_a_script_unread(t *testing.T) {
	b := startWithAuthorizer(t)
	runClient(t, b, "", addForAlice+"--topic t").succeeds(t)
	input := iotest.OneByteReader(strings.NewReader("the next topic\n")) // without WriteTo, like a pipe
	args := []string{"--force", "--remove", "--topic", "t", "--bootstrap-server", b.Addr()}
	code := kafka.Call(t.Context(), "kafka-acls", args, kafka.IO{In: input, Out: io.Discard, Err: io.Discard})
	expect.Equal(t, "exit code", code, 0)
	expect.Equal(t, "ACLs", aclsOf(t, b), "")
	expect.Equal(t, "unread input", string(testkit.Must(io.ReadAll(input))), "the next topic\n")
}

func TestACLs_remove_without_force_removes_only_what_the_input_confirms(t *testing.T) {
	b := startWithAuthorizer(t)
	const both = "a:ALL b:ALL"
	for input, want := range map[string]string{"n\nn\n": both, "": both, "\n\n": both, "yes\nno\n": both,
		"y\n": "b:ALL", "n\ny\n": "a:ALL", "y\ny\n": "", "Y\r\ny": ""} {
		runClient(t, b, "", "kafka-acls --add --deny-principal User:alice --topic a --topic b").succeeds(t)
		run := runClient(t, b, input, "kafka-acls --remove --topic a --topic b")
		if want == "" {
			run.succeeds(t)
		} else {
			run.failsWith(t, "pass --force")
		}
		expect.Equal(t, fmt.Sprintf("ACLs after the input %q", input), aclsOf(t, b), want)
	}
}

func TestACLs_an_unset_variable_grants_nothing_with_a_shorthand(t *testing.T) {
	b := startWithAuthorizer(t)
	for _, options := range []string{"--consumer --topic --group g", "--consumer --group --topic t"} {
		runClient(t, b, "", addForAlice+options).failsWith(t, "Does an option lack its value?")
	}
	expect.Equal(t, "ACLs", aclsOf(t, b), "")
}
