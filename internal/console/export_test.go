package console

import (
	"strings"
	"time"
)

// WithInterval returns options whose investigations are short.
func WithInterval(o Options, interval time.Duration) Options {
	o.interval = interval
	return o
}

// Changes are the paths of all routes that change something.
func Changes() (paths []string) {
	for _, r := range routes() {
		if path, posts := strings.CutPrefix(r.pattern, "POST "); posts && path != investigatePath {
			paths = append(paths, path)
		}
	}
	return paths
}
