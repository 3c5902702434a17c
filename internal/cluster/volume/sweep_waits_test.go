package volume

import (
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/objects"
)

func TestSweepGivesUpRefusedObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &failingStore{Store: objects.NewMem()}
		v, err := Open(t.Context(), Options{Store: s, Local: disk.NewMem(), Dir: dir, Keep: time.Minute})
		must(t, err)
		defer kill(v)
		mustWrite(t, v, "old")
		refused := v.Position()
		s.reads.Store(new(logName(refused)))
		<-time.After(5 * time.Minute) // a sweep needs the object to find its horizon
		must(t, v.PrepareSplit(t.Context()))
		<-time.After(5 * time.Minute)
		mustBeGone(t, s.Store, refused)
	})
}
