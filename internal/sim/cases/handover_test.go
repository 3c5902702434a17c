package cases

import (
	"errors"
	"io/fs"
	"testing"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/member"
	"ottla/internal/sim/world"
)

// slowRemoval is a disk on which removing the copy of volume 1 takes a minute.
type slowRemoval struct{ disk.FS }

func (s slowRemoval) RemoveAll(name string) error {
	if name == member.VolumeDir("/data", 1) {
		world.Elapse(time.Minute)
	}
	return s.FS.RemoveAll(name)
}

func TestMoveDoesNotWaitForLocalRemoval(t *testing.T) {
	o := world.Options{Brokers: 1, Settings: []string{"store.volumes=2"}, WrapDisk: func(d disk.FS) disk.FS { return slowRemoval{d} }}
	world.Simulate(t, o, func(t *testing.T, c *world.Cluster) {
		world.Elapse(5 * time.Second)
		c.Start(2)
		world.Elapse(5 * time.Second)
		if lines := c.Logged("this broker serves a volume"); len(lines) != 2 {
			t.Errorf("volume 1 has not moved: %q", lines)
		}
	})
}

func TestFormerControllerRemovesItsCopy(t *testing.T) {
	world.Simulate(t, world.Options{Brokers: 2}, func(t *testing.T, c *world.Cluster) {
		stat := func() error {
			_, err := c.Disks[1].Stat(member.VolumeDir("/data", 0))
			return err
		}
		before := stat()
		c.Freeze(1)
		world.Elapse(20 * time.Second)
		c.Heal(1)
		world.Elapse(10 * time.Second)
		if after := stat(); before != nil || !errors.Is(after, fs.ErrNotExist) {
			t.Errorf("the copy of volume 0: %v before the takeover, and %v after it", before, after)
		}
	})
}

// TestControllerStopsDuringRecreation stops a controller on which CreateTopics waits for the purge of the same name.
func TestControllerStopsDuringRecreation(t *testing.T) {
	world.Simulate(t, world.Options{Brokers: 2, Settings: []string{"store.volumes=2"}}, func(t *testing.T, c *world.Cluster) {
		k := c.Client()
		k.CreateTopic("t", 2)
		world.Elapse(5 * time.Second)
		c.CutStore(2)
		k.Must(world.ToBroker(1), world.DeleteTopicRequest("t"))
		time.AfterFunc(time.Second, func() { c.Terminate(1) })
		time.AfterFunc(2*time.Second, func() { c.Heal(2) })
		start := time.Now()
		_, err := k.At(2, world.CreateTopicRequest("t", 2))
		if took := time.Since(start); err != nil || took < 2*time.Second || took > 5*time.Second {
			t.Errorf("CreateTopics took %v: %v", took, err)
		}
	})
}
