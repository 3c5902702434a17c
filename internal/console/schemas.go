package console

import (
	"ottla/internal/protocol/schemacall"
	"ottla/internal/schema"
)

func (o *Options) seeksBuiltIn() bool {
	return !o.Schemas.HasRegistry() && o.BuiltInRegistry != nil && o.BuiltInRegistry()
}

// schemaSources returns the schemas of the request's user. The built-in registry is reached through the user's own
// connection, so that the user's ACLs apply.
func (r *request) schemaSources() *schema.Schemas {
	if r.hasSought {
		return r.sources
	}
	r.hasSought = true
	r.sources = r.console.options.Schemas
	if r.console.options.seeksBuiltIn() {
		// After an error the registry may exist, and a record must not be sent without its encoding.
		if offered, err := schemacall.Offered(r.ctx, r.cluster.Requestor()); offered || err != nil {
			r.sources = r.sources.WithBuiltIn(schemacall.Transport{To: r.cluster.Requestor()})
		}
	}
	return r.sources
}

// Encodes reports whether text may be encoded with a schema when it is sent.
func (p *page) Encodes() bool {
	return p.Schemas != nil || (p.seeksBuiltIn() && p.request.schemaSources() != nil)
}

// schemas returns the request's only schema session, so that all its records share one limit on registry requests.
func (r *request) schemas() *schema.Session {
	if r.schemaSession == nil {
		r.schemaSession = r.schemaSources().Session(r.ctx)
	}
	return r.schemaSession
}
