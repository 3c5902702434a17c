package node

import (
	"fmt"

	"ottla/internal/node/config"
	"ottla/internal/schema"
)

// consoleSchemas returns the schemas with which the console converts records, or nil if none are configured.
func consoleSchemas(c *config.Config) (*schema.Schemas, error) {
	types, err := schema.ParseProtoTypes(c.List("console.proto.types"))
	if err != nil {
		return nil, fmt.Errorf("%w: console.proto.types: %w", config.ErrInvalid, err)
	}
	schemas, err := schema.New(schema.Options{
		Registry:   c.Text("console.schema.registry.url"),
		RegistryCA: c.Text("console.schema.registry.ca.location"),
		ProtoFiles: c.List("console.proto.files"),
		ProtoPaths: c.List("console.proto.paths"),
		ProtoTypes: types,
	})
	if err != nil {
		return nil, fmt.Errorf("%w: failed to load the schemas of the console: %w", config.ErrInvalid, err)
	}
	return schemas, nil
}
