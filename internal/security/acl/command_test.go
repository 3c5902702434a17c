package acl

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestCommands checks that a command can be copied from the log, which escapes quotation marks and backslashes.
func TestCommands(t *testing.T) {
	for _, c := range []struct {
		rule Rule
		want string
	}{
		{Rule{topic, literal, "orders", "User:alice", AnyHost, read, allow}, `--user alice --operation READ --topic orders`},
		{Rule{group, prefix, "a b", "ROLE:x", "10.0.0.1", kmsg.ACLOperationAll, deny}, `--principal ROLE:x --operation ALL --group 'a b' --prefix --host 10.0.0.1 --deny`},
		{Rule{kmsg.ACLResourceTypeCluster, literal, ClusterName, "User:CN=A,O=$(x)", AnyHost, kmsg.ACLOperationIdempotentWrite, allow}, `--user 'CN=A,O=$(x)' --operation IDEMPOTENT_WRITE --cluster`},
		{Rule{topic, literal, AnyName, "User:José", AnyHost, read, allow}, `--user 'José' --operation READ --topic '*'`},
		{Rule{topic, literal, "x'; rm -rf ~ #", "User:a b", AnyHost, read, allow}, `--user a+b --operation READ --topic 'x%27%3B+rm+-rf+~+%23' --url-encoded`},
		{Rule{kmsg.ACLResourceTypeTransactionalId, literal, "a\n\x1b[31m\xff", AnyPrincipal, AnyHost, operationTwoPhaseCommit, allow}, `--user %2A --operation TWO_PHASE_COMMIT --transactional-id a%0A%1B%5B31m%FF --url-encoded`},
	} {
		got := c.rule.String()
		if strings.ContainsAny(got, "\"\\\n\x1b") {
			t.Errorf("%s changes in a log", got)
		}
		if got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}

func TestOperationNames(t *testing.T) {
	for op := kmsg.ACLOperationAll; op <= operationTwoPhaseCommit; op++ {
		for _, name := range []string{OperationName(op), strings.ToLower(strings.ReplaceAll(OperationName(op), "_", "-")), strings.ReplaceAll(OperationName(op), "_", "")} {
			if got, err := ParseOperation(name); err != nil || got != op {
				t.Errorf("%s: got %d, %v", name, got, err)
			}
		}
	}
	if _, err := ParseOperation("UNKNOWN"); err == nil {
		t.Error("UNKNOWN was accepted as an operation")
	}
}
