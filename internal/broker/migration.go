package broker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/fields"
	"ottla/internal/protocol/migrate"
	"ottla/internal/protocol/wire"
	"ottla/internal/security/acl"
)

// The requests of `ottla migrate` arrive in a tagged field; see migrate.Tag. They hold secrets: never log them.

// migrationBytesMax limits the JSON of a request, whose decoded form is not charged to the server's memory budget.
const migrationBytesMax = 1 << 20

// migrationField returns nil unless request is one of `ottla migrate`. The result aliases the request's frame.
func migrationField(request kmsg.Request) []byte {
	if req, is := request.(*kmsg.IncrementalAlterConfigsRequest); is && len(req.Resources) == 0 {
		content, _ := fields.Tagged(&req.UnknownTags, migrate.Tag)
		return content
	}
	return nil
}

func migrationResponse(req kmsg.Request, result *migrate.Response) kmsg.Response {
	shown := *result
	if shown.Topics == nil {
		shown.Topics = []migrate.Topic{} // The commands print this field as a list.
	}
	content, err := json.Marshal(shown)
	if err != nil {
		return migrationResponse(req, &migrate.Response{Error: "failed to encode the result: " + err.Error()})
	}
	resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
	resp.UnknownTags.Set(migrate.Tag, migrate.CorrectAdvice(content))
	return resp
}

func (b *Broker) handleMigration(r *wire.Request, content []byte) wire.Reply {
	if string(content) == migrate.Probe {
		identity := migrate.Response{Instance: b.home.Instance, Run: b.home.Catalog.Run()}
		return wire.Ready(migrationResponse(r.Body, &identity))
	}
	req, err := decodeMigration(content)
	if err != nil {
		why := fmt.Sprintf("the broker cannot read the request: %v; check that the command is not newer than the broker", err)
		return wire.Ready(migrationResponse(r.Body, &migrate.Response{Error: why}))
	}
	return replyFunc(func(ctx context.Context) (wire.Response, error) {
		return migrationResponse(r.Body, b.serveMigration(ctx, r, req)), nil
	})
}

// decodeMigration rejects unknown fields, because to ignore a newer command's option might do what it should prevent.
func decodeMigration(content []byte) (*migrate.Request, error) {
	if len(content) > migrationBytesMax {
		return nil, fmt.Errorf("the JSON exceeds %d bytes", migrationBytesMax)
	}
	req := new(migrate.Request)
	d := json.NewDecoder(bytes.NewReader(content))
	d.DisallowUnknownFields()
	if err := d.Decode(req); err != nil {
		return nil, err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("data follows the JSON")
	}
	return req, nil
}

func (b *Broker) serveMigration(ctx context.Context, r *wire.Request, req *migrate.Request) *migrate.Response {
	needs := opAlter // Even a status with a source makes the broker connect to an address of the client's choice.
	if req.Operation == migrate.Status && req.Source == nil {
		needs = opDescribe
	}
	req.Audit = b.migrationAudit(r, req)
	if !b.mayCluster(r, needs) {
		req.Ended(migrate.Ending{Stage: migrate.Unauthorized, Err: errClusterAuth})
		return &migrate.Response{Error: fmt.Sprintf("%s is not authorized: this needs the permission %s on the cluster",
			r.Session.Principal, acl.OperationName(needs))}
	}
	if !b.allowed(r, opAlter, ofCluster, acl.ClusterName) { // With ALTER, the other operations show all names.
		rules := b.o.Rules
		requester := requesterOf(r) // The operation may outlive r.
		req.Hides = func(t kmsg.ACLResourceType, name string) bool {
			return !rules.Allowed(requester, opDescribe, t, name)
		}
	}
	return b.home.Migrate(ctx, r.Session.Principal, req)
}
