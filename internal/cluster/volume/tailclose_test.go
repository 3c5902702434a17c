package volume

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/objects"
)

// An operator who takes such a stop for a clean one would lose the rows by changing to another database.
func TestCloseWarnsOfRowsWithoutBundle(t *testing.T) {
	for _, outage := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			store := &valve{Store: objects.NewMem()}
			o := tailOptions(store, logdb.NewMem())
			o.Logger = slog.New(slog.NewTextHandler(&log, nil))
			v := openTail(t, o)
			store.closed.Store(outage)
			must(t, v.FS().MkdirAll(filepath.Join(dir, "a")))
			must(t, v.Close(t.Context()))
			if warned := strings.Contains(log.String(), "only in the database"); warned != outage {
				t.Errorf("outage: %t, warned: %t; the log:\n%s", outage, warned, &log)
			}
		})
	}
}
