package main

import (
	"context"
	"flag"

	"ottla/test/harness"
)

var onlySchemas = flag.Bool("schemas", false, "run only schemas.py, which is otherwise part of the long form")

// schemas exchanges records between a broker's console and Confluent's Python serializers.
func (s *session) schemas(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, walkMax)
	defer cancel()
	if err := run(ctx, "bash test/e2e/console/prepare.sh serializers"); err != nil {
		return err
	}
	var registry string
	if err := harness.FreeAddresses(&registry); err != nil {
		return err
	}
	b, err := s.broker(ctx, "schemas", "PLAINTEXT", harness.Options{
		Settings: []string{"console.schema.registry.url=http://" + registry},
	})
	if err != nil {
		return err
	}
	const script = "test/compat/.cache/console/python/bin/python test/e2e/console/schemas.py"
	return run(ctx, script+" "+registry+" "+b.Address+" http://"+b.HTTP)
}
