package node

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/peers"
	"ottla/internal/migrate/manager"
	"ottla/internal/protocol/migrate"
)

// TestFollowOffsets moves a group and a share group backwards after a crash, and then reads the queue.
func TestFollowOffsets(t *testing.T) {
	t.Parallel()
	mem := disk.NewMem()
	from, to := start(t, disk.NewMem(), fewShards()...), start(t, mem, fewShards()...)
	source, target := newSide(t, from.Addr()), newSide(t, to.Addr())
	source.create(nil)
	for _, key := range []string{"done", "waiting", "last"} {
		source.write(key)
	}
	target.migrate(migrate.Start, source.connection(), "")
	target.awaitRecordsOf(source, "last")
	stop(t, from) // Otherwise the manager would remove the groups, which the source lacks.
	stop(t, to)
	to = start(t, mem, fewShards()...)
	var want []migrate.Group
	for _, offset := range []int64{2, 1} {
		offsets := []migrate.Offset{{Topic: mail, Offset: offset, Copied: true}, {Topic: mail, Partition: 1, Offset: offset, Copied: true}}
		want = []migrate.Group{{Name: []byte("queue"), Share: true, Offsets: offsets}, {Name: []byte("z\xff"), Offsets: offsets}}
		for _, g := range want {
			target.must(migrationVolumes{to.home}.FollowOffsets(t.Context(), g))
		}
		mem = mem.KillClone()
		to.Kill()
		to = start(t, mem, fewShards()...)
		if got, err := (migrationVolumes{to.home}).Groups(t.Context(), []string{"other", mail}); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %+v, %v; want %+v", got, err, want)
		}
	}

	worker := newSide(t, to.Addr(), kgo.ShareGroup("queue"), kgo.ConsumeTopics(mail), kgo.FetchMaxWait(100*time.Millisecond))
	keys := map[int32]string{}
	for !strings.HasSuffix(keys[0], "last") || !strings.HasSuffix(keys[1], "last") {
		worker.PollFetches(worker.ctx).EachRecord(func(r *kgo.Record) { keys[r.Partition] += " " + string(r.Key) })
		worker.must(worker.ctx.Err())
	}
	if got := fmt.Sprint(keys); got != "map[0: waiting last 1: waiting last]" {
		t.Errorf("the worker has received %s", got)
	}
	volumes := migrationVolumes{to.home}
	if got, err := volumes.Groups(t.Context(), []string{mail}); err != nil || !got[0].InUse || got[0].Offsets[0].Copied {
		t.Errorf("with a worker: %+v, %v", got, err)
	}
	if err := volumes.FollowOffsets(t.Context(), want[0]); !errors.Is(err, manager.ErrGroupInUse) {
		t.Errorf("following with a worker: %v", err)
	}
}

func TestPackedGroups(t *testing.T) {
	topics := []string{"a", "b"}
	want := []migrate.Group{{Name: []byte("g"), InUse: true, Offsets: []migrate.Offset{
		{Topic: "b", Partition: 70_000, Offset: 1 << 62, Metadata: []byte("\xff")}, {Topic: "a", Copied: true},
	}}}
	packed := packGroups(want, topics)
	if got, err := unpackGroups(packed, topics, 1000); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
	if _, err := unpackGroups(packed, topics, 100); err == nil {
		t.Error("the limit was ignored")
	}
	for size := range packed[0].Offsets {
		short := slices.Clone(packed)
		short[0].Offsets = short[0].Offsets[:size]
		if got, err := unpackGroups(short, topics, 1000); err == nil {
			t.Errorf("the first %d bytes yield %+v", size, got)
		}
	}
}

func TestUnknownCallAdvisesUpgrade(t *testing.T) {
	network := new(peers.Mem)
	caller, older := network.Listen("127.0.0.1:1"), network.Listen("127.0.0.1:2")
	defer caller.Close()
	defer older.Close()
	for address, want := range map[string]bool{"127.0.0.1:2": true, "127.0.0.1:3": false} {
		_, err := groupsCall.remote.Do(t.Context(), caller, address, &addressed[[]string]{})
		if err = adviseUpgrade(err); err == nil || strings.Contains(err.Error(), "upgrade it") != want {
			t.Errorf("%s: %v", address, err)
		}
	}
}
