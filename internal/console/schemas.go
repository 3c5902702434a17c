package console

import "ottla/internal/client/schema"

// schemas returns the request's only schema session, so that all its records share one limit on registry requests.
func (r *request) schemas() *schema.Session {
	if r.schemaSession == nil {
		r.schemaSession = r.c.o.Schemas.Session(r.ctx)
	}
	return r.schemaSession
}
