package node

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/disk"
	"ottla/internal/storage/catalog"
)

// TestFailedFirstStartLeavesNothing checks that a first startup that fails because of a port, a setting or the disk
// leaves neither the data directory nor new parent directories.
func TestFailedFirstStartLeavesNothing(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	mem := disk.NewMem()
	if err := mem.MkdirAll("srv"); err != nil {
		t.Fatal(err)
	}
	refused := func(fsys disk.FS, set ...string) {
		t.Helper()
		n, err := Start(t.Context(), Options{Config: testConfig(t, append(set, "log.dirs=srv/ottla/data")...), FS: fsys})
		if err == nil {
			stop(t, n)
			t.Fatalf("%q: Start succeeded", set)
		}
		if names, err := mem.List("srv"); err != nil || len(names) > 0 {
			t.Errorf("%q: the failed start has left %v, %v", set, names, err)
		}
	}
	// No directory may be created, even temporarily, before the ports are bound.
	untouched := disk.NewFaults(disk.Fault{Ops: disk.OpMutating, Times: disk.Forever})
	refused(disk.NewFaulty(mem, untouched), "listeners="+taken.Addr().String())
	refused(disk.NewFaulty(mem, untouched), "http.listener="+taken.Addr().String())
	if n := untouched.Fired(); n > 0 {
		t.Errorf("%d changes before the ports are known to be free", n)
	}
	refused(mem, "bootstrap.user.file=missing") // fails after the catalog has been created
	for at := int64(0); ; at++ {
		faults := disk.NewFaults(disk.Fault{At: at, Kind: disk.FaultError})
		if n, err := Start(t.Context(), Options{Config: testConfig(t, "log.dirs=srv/ottla/data"), FS: disk.NewFaulty(mem, faults)}); err == nil {
			stop(t, n)
			if at == 0 {
				t.Error("no fault was tried")
			}
			break
		}
		if names, err := mem.List("srv"); err != nil || len(names) > 0 {
			t.Errorf("operation %d: the failed start has left %v, %v", at, names, err)
		}
	}
}

// TestFailedStartKeepsExistingData checks that a failed startup removes only the files that it created itself.
func TestFailedStartKeepsExistingData(t *testing.T) {
	mem := disk.NewMem()
	if err := mem.MkdirAll("data"); err != nil { // an existing empty directory, such as a mount point
		t.Fatal(err)
	}
	if _, err := Start(t.Context(), Options{Config: testConfig(t, "bootstrap.user.file=missing"), FS: mem}); err == nil {
		t.Fatal("Start succeeded")
	}
	if _, err := mem.Stat("data"); err != nil {
		t.Error(err)
	}
	n := start(t, mem)
	createTopic(t, n, "a", 1)
	produce(t, n, "a", "one")
	stop(t, n)
	if _, err := Start(t.Context(), Options{Config: testConfig(t, "bootstrap.user.file=missing"), FS: mem}); err == nil {
		t.Fatal("Start succeeded")
	}
	n = start(t, mem)
	if offset := produce(t, n, "a", "two"); offset != 1 {
		t.Errorf("the second record is at offset %d", offset)
	}
	stop(t, n)
}

// lateStop is a context that reports cancellation on one chosen call of Err. It runs a hook just before it does so.
type lateStop struct {
	context.Context
	calls, last int
	before      func()
}

func (c *lateStop) Err() error {
	if c.calls++; c.calls != c.last {
		return nil
	}
	c.before()
	return context.Canceled
}

// TestStoppedFirstStartKeepsRecords checks that a first startup that is cancelled after it began to serve clients keeps
// the records that they wrote.
func TestStoppedFirstStartKeepsRecords(t *testing.T) {
	whole := &lateStop{Context: t.Context()}
	n, err := Start(whole, Options{Config: testConfig(t), FS: disk.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	stop(t, n)

	mem, address := disk.NewMem(), ""
	listen := func(network, at string) (net.Listener, error) {
		l, err := net.Listen(network, at)
		if err == nil && address == "" {
			address = l.Addr().String()
		}
		return l, err
	}
	write := func() {
		c, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.DefaultProduceTopic("a"), kgo.AllowAutoTopicCreation())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if err := c.ProduceSync(t.Context(), kgo.StringRecord("one")).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := Start(&lateStop{Context: t.Context(), last: whole.calls, before: write}, Options{Config: testConfig(t, "http.listener=off"), FS: mem, Listen: listen}); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	n = start(t, mem)
	if offset := produce(t, n, "a", "two"); offset != 1 {
		t.Errorf("the second record is at offset %d", offset)
	}
	stop(t, n)
}

// TestFailedStartKeepsLink checks that a failed startup keeps a symlink to an unmounted volume, whether the link is the
// data directory or its parent. Without the link, the next startup would create an empty directory in its place.
func TestFailedStartKeepsLink(t *testing.T) {
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(filepath.Join(t.TempDir(), "volume"), link); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{link, filepath.Join(link, "data")} {
		if _, err := openDirectory(disk.OS(), dir); err == nil {
			t.Fatalf("%s was created", dir)
		}
		if _, err := os.Lstat(link); err != nil {
			t.Fatalf("%s: %v", dir, err)
		}
	}
}

// missingDrive is a file system whose root does not exist, like an unmapped drive Z: on Windows.
type missingDrive struct{ disk.FS }

func (missingDrive) Stat(name string) (disk.Info, error) {
	return disk.Info{}, &fs.PathError{Op: "stat", Path: name, Err: fs.ErrNotExist}
}

func (missingDrive) MkdirAll(name string) error {
	return &fs.PathError{Op: "mkdir", Path: name, Err: fs.ErrNotExist}
}

// TestMissingDrive checks that a data directory on a nonexistent drive is rejected.
func TestMissingDrive(t *testing.T) {
	if _, err := openDirectory(missingDrive{disk.NewMem()}, "/srv/data"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v", err)
	}
}

// TestLostCatalog checks that a data directory without catalog.log is still recognized as Ottla's, and that the error
// explains how to restore the file.
func TestLostCatalog(t *testing.T) {
	mem := disk.NewMem()
	n := start(t, mem)
	createTopic(t, n, "a", 1)
	stop(t, n)
	name := filepath.Join("data", catalog.LogName)
	if err := mem.Rename(name, "copy"); err != nil {
		t.Fatal(err)
	}
	_, err := Start(t.Context(), Options{Config: testConfig(t), FS: mem})
	if err == nil || !strings.Contains(err.Error(), "data has lost its catalog.log") || !strings.Contains(err.Error(), "from a backup") || strings.Contains(err.Error(), "Kafka") {
		t.Errorf("got %v", err)
	}
	if _, err := mem.Stat(name); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a new catalog was created: %v", err)
	}
	if err := mem.Rename("copy", name); err != nil {
		t.Fatal(err)
	}
	stop(t, start(t, mem))
}
