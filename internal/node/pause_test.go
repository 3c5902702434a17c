package node

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// TestBackupOfStandbyDoesNotFollow opens the directory of a standby after the primary has changed.
func TestBackupOfStandbyDoesNotFollow(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		marked, follows bool
		set             []string
	}{
		"the mark":    {marked: true},
		"the key":     {set: []string{"migrate.pause.at.startup=true"}},
		"only a hold": {set: []string{"log.removal.hold=true"}, follows: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			mem := disk.NewMem()
			primary, n := newSide(t, start(t, disk.NewMem(), fewShards()...).Addr()), start(t, mem, fewShards()...)
			primary.create(nil)
			primary.write("before")
			startStandby := func(s *side) {
				r := migrate.Request{
					Operation: migrate.Start,
					Topics:    []string{mail},
					Source:    primary.connection(),
					Standby:   new(true),
				}
				if resp, err := migrate.Do(s.ctx, s.Client, r, nil); err != nil || resp.Error != "" {
					t.Fatalf("start: %+v, %v", resp, err)
				}
			}
			standby := newSide(t, n.Addr())
			startStandby(standby)
			standby.awaitRecordsOf(primary, "before")
			stop(t, n)
			primary.write("after")
			if c.marked {
				primary.must(catalog.MarkRestored(mem, n.home.dir))
			}
			n = start(t, mem, fewShards(c.set...)...)
			if c.follows {
				newSide(t, n.Addr()).awaitRecordsOf(primary, "after")
				return
			}
			stop(t, n) // The pause outlasts both the mark and the key.
			standby = newSide(t, start(t, mem, fewShards()...).Addr())
			poll(t, "the pause in the status", func() bool {
				return standby.migrate(migrate.Status, nil, "").Topics[0].Problem == migrate.ErrPaused.Error()
			})
			<-time.After(time.Second) // in which a running copy would get the records
			ends, err := standby.admin.ListEndOffsets(standby.ctx, mail)
			standby.must(err)
			var copied int
			for _, end := range ends[mail] {
				copied += int(end.Offset)
			}
			if want := len(primary.read(kgo.ReadUncommitted(), "after")) / 2; copied != want {
				t.Fatalf("the paused copy has %d records, want %d", copied, want)
			}
			startStandby(standby)
			standby.awaitRecordsOf(primary, "after")
			primary.commit(1)
			standby.migrate(migrate.Finish, nil, "")
			standby.wantCommitted(1)
		})
	}
}
