package volume

import (
	"context"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/objects"
)

// timedRows is a database that takes a fixed time for each row, and counts their bytes.
type timedRows struct {
	logdb.Database
	delay time.Duration
	bytes atomic.Int64
}

func (d *timedRows) Append(ctx context.Context, k logdb.Key, after logdb.Mark, epoch int32, data []byte) error {
	<-time.After(d.delay)
	d.bytes.Add(int64(len(data)))
	return d.Database.Append(ctx, k, after, epoch, data)
}

// TestStream checks which loads leave the database. The commits of the others must survive an outage of the store.
func TestStream(t *testing.T) {
	const commits = 16
	hurry := func(v *Volume) error {
		v.Hurry()
		return nil
	}
	for _, c := range []struct {
		name         string
		bytes        int
		delay, pause time.Duration
		beside       func(*Volume) error
		streams      bool
	}{
		{name: "large and slow rows", bytes: slowRowBytes, delay: slowRowTime, streams: true},
		{name: "a fast database", bytes: slowRowBytes, delay: slowRowTime / 2},
		{name: "little in flight", bytes: slowRowBytes * 3 / 4, delay: slowRowTime},
		{name: "a low rate", bytes: slowRowBytes, delay: slowRowTime, pause: streamTime / 4},
		{name: "a producer that waits", bytes: slowRowBytes, delay: slowRowTime, beside: hurry},
		{name: "offsets", bytes: slowRowBytes, delay: slowRowTime, beside: func(v *Volume) error { return writeText(v, "1") }},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := &valve{Store: distant{objects.NewMem()}}
				db := &timedRows{Database: logdb.NewMem(), delay: c.delay}
				o := tailOptions(store, db)
				o.Awaited = func(name string) bool { return name != "bulk" }
				v := openTail(t, o)
				f, err := v.FS().Create(filepath.Join(dir, "bulk"))
				must(t, err)
				defer f.Close()
				data := make([]byte, c.bytes)
				commit := func() {
					if c.beside != nil {
						must(t, c.beside(v))
					}
					_, err := f.WriteAt(data, 0)
					must(t, err, f.Sync())
				}
				for range commits {
					commit()
					<-time.After(c.pause)
				}
				store.closed.Store(!c.streams)
				before := db.bytes.Load()
				commit()
				if streams := db.bytes.Load()-before < int64(c.bytes); streams != c.streams {
					t.Errorf("the last commit has bypassed the database: %t, want %t", streams, c.streams)
				}
				if unbundled, _ := v.Unbundled(); c.streams && unbundled > 0 {
					t.Errorf("%d bytes are acknowledged without a row or a bundle", unbundled)
				}
				store.closed.Store(false)
			})
		})
	}
}
