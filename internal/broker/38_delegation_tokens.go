package broker

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
)

// CreateDelegationToken, versions 1 to 3; RenewDelegationToken and ExpireDelegationToken, 1 and
// 2; DescribeDelegationToken, 1 to 3 (KIP-48, KIP-373).
//
// There are no tokens. Who has not said who he is may not ask for one: DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, as Kafka answers on a
// connection without authentication (KafkaApis.allowTokenRequests). Others get DELEGATION_TOKEN_AUTH_DISABLED, as from a Kafka without
// delegation.token.secret.key.

const (
	principalUser      = "User"
	principalAnonymous = "ANONYMOUS"
	tokenRequesterMin  = 3
)

// tokenRefusal is what everybody gets who asks for tokens.
func tokenRefusal(r *wire.Request) int16 {
	if r.Session.Principal == "" || r.Session.Principal == wire.Anonymous {
		return codeDelegationTokenNotAllowed
	}
	return kerr.DelegationTokenAuthDisabled.Code
}

func (b *Broker) handleCreateDelegationToken(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.CreateDelegationTokenRequest)
	resp := req.ResponseKind().(*kmsg.CreateDelegationTokenResponse)
	kind, name, named := strings.Cut(r.Session.Principal, ":")
	if !named {
		kind, name = principalUser, principalAnonymous
	}
	resp.PrincipalType, resp.PrincipalName = kind, name
	if r.Version >= tokenRequesterMin {
		resp.TokenRequesterPrincipalType, resp.TokenRequesterPrincipalName = kind, name
		if req.OwnerPrincipalName != nil && *req.OwnerPrincipalName != "" {
			resp.PrincipalType, resp.PrincipalName = principalUser, *req.OwnerPrincipalName
			if req.OwnerPrincipalType != nil {
				resp.PrincipalType = *req.OwnerPrincipalType
			}
		}
	}
	resp.ErrorCode = b.createTokenRefusal(r, req, resp.PrincipalType+":"+resp.PrincipalName)
	resp.IssueTimestamp, resp.ExpiryTimestamp, resp.MaxTimestamp = -1, -1, -1
	return wire.Ready(resp)
}

// createTokenRefusal checks in Kafka's order: a token for somebody else needs a right, and only users renew tokens.
func (b *Broker) createTokenRefusal(r *wire.Request, req *kmsg.CreateDelegationTokenRequest, owner string) int16 {
	code := tokenRefusal(r)
	if code == codeDelegationTokenNotAllowed {
		return code
	}
	if owner != r.Session.Principal && !b.may(r, kmsg.ACLOperationCreateTokens, kmsg.ACLResourceTypeUser, owner) {
		return kerr.DelegationTokenAuthorizationFailed.Code
	}
	for i := range req.Renewers {
		if req.Renewers[i].PrincipalType != principalUser {
			return kerr.InvalidPrincipalType.Code
		}
	}
	return code
}

func (b *Broker) handleRenewDelegationToken(_ context.Context, r *wire.Request) wire.Reply {
	resp := r.Body.ResponseKind().(*kmsg.RenewDelegationTokenResponse)
	resp.ErrorCode, resp.ExpiryTimestamp = tokenRefusal(r), -1
	return wire.Ready(resp)
}

func (b *Broker) handleExpireDelegationToken(_ context.Context, r *wire.Request) wire.Reply {
	resp := r.Body.ResponseKind().(*kmsg.ExpireDelegationTokenResponse)
	resp.ErrorCode, resp.ExpiryTimestamp = tokenRefusal(r), -1
	return wire.Ready(resp)
}

func (b *Broker) handleDescribeDelegationToken(_ context.Context, r *wire.Request) wire.Reply {
	resp := r.Body.ResponseKind().(*kmsg.DescribeDelegationTokenResponse)
	resp.ErrorCode = tokenRefusal(r)
	return wire.Ready(resp)
}
