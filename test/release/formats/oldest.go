package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"

	"ottla/internal/base/versions"
	"ottla/test/harness"
)

// oldestBinary returns the binary of the oldest version that can open the data of o, according to the binary current.
// That version must not be later than latest. The caller verifies that it serves all the data.
func oldestBinary(
	ctx context.Context, o harness.Options, d *data, current string, latest versions.Version,
) (string, error) {
	args := []string{"check", o.Data}
	if o.Store != "" {
		args = []string{"cluster", "status", "--store", o.Store}
		if d.postgres != nil {
			args = append(args, "--log", d.postgres.URL)
		}
	}
	out, err := exec.CommandContext(ctx, current, append(args, "-o", "json")...).Output()
	var oldest versions.Oldest
	if err == nil {
		err = json.Unmarshal(out, &oldest)
	}
	switch {
	case err != nil:
		return "", fmt.Errorf("ottla %v: %w\n%s", args, err, out)
	case oldest.Version == "" || latest.Before(oldest.Version):
		return "", fmt.Errorf("ottla %v names %+v as the oldest version, want at most %s", args, oldest, latest)
	}
	fmt.Printf("      %s: the oldest version is %s (%s)\n", d.name, oldest.Version, oldest.Reason)
	if oldest.Version == versions.Current {
		return current, nil
	}
	return harness.Released(ctx, string(oldest.Version))
}
