package peers

import (
	"context"
	"fmt"

	"ottla/internal/cluster/objects"
)

// Connect returns a Transport for a command that calls the brokers of a store. It opens no port, and only reads the
// store. Its connections are closed when ctx ends.
func Connect(ctx context.Context, s objects.Store) (Transport, error) {
	secret, err := objects.Retrying(s).Get(ctx, secretName, 0, secretBytes+1)
	if err != nil {
		return nil, fmt.Errorf("failed to read the object %q: %w", secretName, err)
	}
	config, err := tlsConfig(secret)
	if err != nil {
		return nil, err
	}
	return &Port{tls: config, ctx: ctx}, nil
}
