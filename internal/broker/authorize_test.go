package broker

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/security/acl"
)

// TestOperations checks the authorized operations: all that Kafka defines if authorization is disabled, and otherwise
// those that the ACLs allow.
func TestOperations(t *testing.T) {
	s := newStack(t)
	r := s.request(kmsg.NewPtrMetadataRequest(), 12)
	r.Session.Principal = "User:alice"
	for of, want := range map[kmsg.ACLResourceType]int32{ofTopic: operationsTopic, ofGroup: operationsGroup, ofCluster: operationsCluster} {
		if got := s.b.operations(r, of, "a"); got != want {
			t.Errorf("%v: got %b, want %b", of, got, want)
		}
	}
	s.b.o.Rules = acl.NewAuthorizer(acl.Options{}, []acl.Rule{{Resource: ofTopic, Pattern: kmsg.ACLResourcePatternTypeLiteral, Name: "a", Principal: "User:alice",
		Host: acl.AnyHost, Operation: opWrite, Permission: kmsg.ACLPermissionTypeAllow}})
	if got, want := s.b.operations(r, ofTopic, "a"), int32(1<<opWrite|1<<opDescribe); got != want {
		t.Errorf("got %b, want %b", got, want)
	}
	if s.b.operations(r, ofTopic, "b") != 0 || !s.b.maySomeTopic(r, opWrite) || s.b.maySomeTopic(r, opRead) {
		t.Error("only WRITE on one topic is allowed")
	}
}
