package partition

import (
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/storage/seglog"
)

// TestSettingsWhileLoading checks that a change of settings during the end of a load is not overwritten by the old
// settings.
func TestSettingsWhileLoading(t *testing.T) {
	s := newStack(t, disk.NewMem())
	defer s.close(t)
	p := s.partition(Options{Num: 1})
	l, err := p.recover()
	if err != nil {
		t.Fatal(err)
	}
	old := p.Settings()
	log := *old.Log
	// Replicate the end of runLoad, with a pause.
	p.load.Lock()
	p.log.Store(l)
	set := make(chan struct{})
	go func() {
		p.SetSettings(&Settings{Log: &log, Rules: old.Rules})
		close(set)
	}()
	<-time.After(20 * time.Millisecond)
	l.SetConfig(old.Log) // runLoad read these settings before the change
	p.load.Unlock()
	<-set
	effective := (*atomic.Pointer[seglog.Config])(reflect.ValueOf(l).Elem().FieldByName("cfg").Addr().UnsafePointer()).Load()
	if effective != &log {
		t.Error("the log has the old settings")
	}
	if err := p.Close(); err != nil {
		t.Fatal(err)
	}
}
