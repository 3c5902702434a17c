package sim

import (
	"errors"
	"io/fs"
	"testing"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/member"
)

// slowRemoval is a disk on which removing the copy of volume 1 takes a minute.
type slowRemoval struct{ disk.FS }

func (s slowRemoval) RemoveAll(name string) error {
	if name == member.VolumeDir("/data", 1) {
		elapse(time.Minute)
	}
	return s.FS.RemoveAll(name)
}

func TestMoveDoesNotWaitForLocalRemoval(t *testing.T) {
	o := simOptions{brokers: 1, settings: []string{"store.volumes=2"}, wrapDisk: func(d disk.FS) disk.FS { return slowRemoval{d} }}
	simulate(t, o, func(t *testing.T, c *simCluster) {
		elapse(5 * time.Second)
		c.start(2)
		elapse(5 * time.Second)
		if lines := c.logged("this broker serves a volume"); len(lines) != 2 {
			t.Errorf("volume 1 has not moved: %q", lines)
		}
	})
}

func TestFormerControllerRemovesItsCopy(t *testing.T) {
	simulate(t, simOptions{brokers: 2}, func(t *testing.T, c *simCluster) {
		stat := func() error {
			_, err := c.disks[1].Stat(member.VolumeDir("/data", 0))
			return err
		}
		before := stat()
		c.freeze(1)
		elapse(20 * time.Second)
		c.heal(1)
		elapse(10 * time.Second)
		if after := stat(); before != nil || !errors.Is(after, fs.ErrNotExist) {
			t.Errorf("the copy of volume 0: %v before the takeover, and %v after it", before, after)
		}
	})
}

// TestControllerStopsDuringRecreation stops a controller on which CreateTopics waits for the purge of the same name.
func TestControllerStopsDuringRecreation(t *testing.T) {
	simulate(t, simOptions{brokers: 2, settings: []string{"store.volumes=2"}}, func(t *testing.T, c *simCluster) {
		k := c.client()
		k.createTopic("t", 2)
		elapse(5 * time.Second)
		c.cutStore(2)
		k.must(toBroker(1), deleteTopicRequest("t"))
		time.AfterFunc(time.Second, func() { c.terminate(1) })
		time.AfterFunc(2*time.Second, func() { c.heal(2) })
		start := time.Now()
		_, err := k.at(2, createTopicRequest("t", 2))
		if took := time.Since(start); err != nil || took < 2*time.Second || took > 5*time.Second {
			t.Errorf("CreateTopics took %v: %v", took, err)
		}
	})
}
