package broker

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/schemacall"
	"ottla/internal/protocol/wire"
	"ottla/internal/storage/catalog"
)

// SchemaRegistry is the built-in registry. While it is on, clients may read its topic, but not change it.
type SchemaRegistry interface {
	// On reports whether any broker of the cluster has a listener for the registry.
	On() bool
	// Serve handles a request that has arrived on a Kafka connection, within a bounded time.
	Serve(context.Context, schemacall.Caller, *schemacall.Request) *schemacall.Response
}

var (
	errSchemasTopic = catalog.Refuse(catalog.ErrPolicyViolation,
		"Topic '%s' belongs to the built-in schema registry. Use its API, or restart all brokers without schema.registry.listener.", catalog.SchemasTopic)
	errSchemasPolicy = catalog.Refuse(catalog.ErrPolicyViolation,
		"Topic '%s' belongs to the built-in schema registry, and must keep cleanup.policy=compact.", catalog.SchemasTopic)
)

func (b *Broker) hasRegistry() bool { return b.o.Registry != nil && b.o.Registry.On() }

// checkNotRegistry returns an error if a topic belongs to the registry.
func (b *Broker) checkNotRegistry(topic string) error {
	if topic == catalog.SchemasTopic && b.hasRegistry() {
		return errSchemasTopic
	}
	return nil
}

// checkRegistryConfig rejects a change after which the registry's records could expire. With replace, the keys that are
// not listed return to their defaults.
func (b *Broker) checkRegistryConfig(r *catalog.ResourceChange, replace bool) error {
	if r.Type != catalog.ResourceTopic || b.checkNotRegistry(r.Name) == nil {
		return nil
	}
	at := slices.IndexFunc(r.Changes, func(c catalog.ConfigChange) bool { return c.Name == "cleanup.policy" })
	staysCompacted := !replace
	if at >= 0 {
		c := r.Changes[at]
		staysCompacted = c.Op == catalog.OpSet && c.Value != nil && *c.Value == "compact"
	}
	if !staysCompacted {
		return errSchemasPolicy
	}
	return nil
}

// handleSchemaCall responds to a Metadata request that has the tagged field of package schemacall.
func (b *Broker) handleSchemaCall(r *wire.Request, req *kmsg.MetadataRequest, content []byte) wire.Reply {
	var call schemacall.Request
	if len(content) > 0 && json.Unmarshal(content, &call) != nil {
		return wire.Ready(metadataRefused(req, codeInvalidRequest))
	}
	isProbe := len(content) == 0
	caller := schemacall.Caller{Principal: []byte(r.Session.Principal), From: r.Session.RemoteAddr, Client: r.ClientID}
	return replyFunc(func(ctx context.Context) (_ wire.Response, err error) {
		var result []byte
		if !isProbe {
			result, err = json.Marshal(b.o.Registry.Serve(ctx, caller, &call))
		}
		resp := b.metadata(ctx, r, req)
		resp.UnknownTags.Set(schemacall.Tag, result)
		return resp, err
	})
}

// PermissionsOf returns the permission check for a user of the registry. Unless it is quiet, it logs a denial.
func (b *Broker) PermissionsOf(
	c schemacall.Caller,
) func(op kmsg.ACLOperation, t kmsg.ACLResourceType, name string, quiet bool) bool {
	if b.o.Rules == nil {
		return func(kmsg.ACLOperation, kmsg.ACLResourceType, string, bool) bool { return true }
	}
	r := &wire.Request{
		ClientID: c.Client,
		Received: time.Now(),
		Session:  &wire.Session{Principal: string(c.Principal), RemoteAddr: c.From},
	}
	return func(op kmsg.ACLOperation, t kmsg.ACLResourceType, name string, quiet bool) bool {
		if quiet {
			return b.allowed(r, op, t, name)
		}
		return b.may(r, op, t, name)
	}
}
