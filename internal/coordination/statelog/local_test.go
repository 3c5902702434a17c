package statelog

import (
	"fmt"
	"testing"

	"ottla/internal/storage/partition"
)

func TestOnlyLocalShards(t *testing.T) {
	odd := func(index int32) bool { return index%2 == 1 }
	h := NewHost(HostOptions[*Shard]{Topic: Topic{Partitions: func() int32 { return 4 }, Local: odd}, New: func() *Shard { return &Shard{} }})
	defer h.Close()
	if all := h.All(); len(all) != 2 || all[0].Index != 1 || all[1].Index != 3 {
		t.Errorf("got shards %v, want 1 and 3", all)
	}
	for i := range 8 {
		index := partition.ForName(fmt.Sprint(i), 4)
		if s, found := h.For(fmt.Sprint(i)); found != odd(index) || found && s.Index != index {
			t.Errorf("id %d of partition %d: got %v, %v", i, index, s, found)
		}
	}
}
