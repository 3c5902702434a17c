package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
	"ottla/internal/security/login"
)

// DescribeUserScramCredentials, version 0 (KIP-554).
//
// Of each user, the mechanisms that have a password of him, and how often it is hashed. Without names all users are told. One who is not
// there is refused, as is the user of the empty name; one who is named twice is DUPLICATE_RESOURCE (ScramImage.describe).

// scramMechanisms are the names of Kafka's numbers.
var scramMechanisms = map[int8]string{1: login.ScramSHA256, 2: login.ScramSHA512}

func (b *Broker) handleDescribeUserScramCredentials(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.DescribeUserSCRAMCredentialsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeUserSCRAMCredentialsResponse)
	resp.ErrorMessage = new(string)
	if !b.mayCluster(r, opDescribe) {
		code, words := codeClusterAuth, errClusterAuth.Error()
		resp.ErrorCode, resp.ErrorMessage = code, &words
		for range req.Users { // Kafka does not name them
			x := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
			x.ErrorCode, x.ErrorMessage = code, &words
			resp.Results = append(resp.Results, x)
		}
		return wire.Ready(resp)
	}
	names := make([]string, len(req.Users))
	count := make(map[string]int, len(req.Users))
	for i := range req.Users {
		names[i] = req.Users[i].Name
		count[names[i]]++
	}
	if len(names) == 0 {
		names = b.o.Logins.Users()
	}
	for _, name := range distinct(names) {
		resp.Results = append(resp.Results, b.describeUser(name, count[name] > 1))
	}
	return wire.Ready(resp)
}

func (b *Broker) describeUser(name string, twice bool) kmsg.DescribeUserSCRAMCredentialsResponseResult {
	x := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
	x.User = name
	if twice {
		why := "Cannot describe SCRAM credentials for the same user twice in a single request: " + name
		x.ErrorCode, x.ErrorMessage = codeDuplicateResource, &why
		return x
	}
	for number := int8(1); int(number) <= len(scramMechanisms); number++ {
		if iterations := b.iterations(name, number); iterations > 0 {
			info := kmsg.NewDescribeUserSCRAMCredentialsResponseResultCredentialInfo()
			info.Mechanism, info.Iterations = number, int32(iterations)
			x.CredentialInfos = append(x.CredentialInfos, info)
		}
	}
	if len(x.CredentialInfos) == 0 {
		why := "Attempt to describe a user credential that does not exist: " + name
		x.ErrorCode, x.ErrorMessage = codeResourceNotFound, &why
	}
	return x
}

// iterations is how often the password of a user is hashed; 0: he has none for the mechanism.
func (b *Broker) iterations(name string, mechanism int8) int {
	return b.o.Logins.Iterations(name)[scramMechanisms[mechanism]]
}
