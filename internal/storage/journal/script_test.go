package journal

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
)

// script runs the commands in testdata on an in-memory disk:
//
//	open file-bytes=n              starts a process with the given maximum file size
//	append key=k bytes=n [times=n] appends records with one entry each
//	release                        releases the full file
//	close                          closes the files without erasing them
//	power-loss keep=fraction       ends the process, keeping this fraction of the unsynced data
//	kill                           ends the process, keeping all written data
//	space none|plenty              sets the result of SpaceFor
//	flip file=0|1 at=n             corrupts a byte
//	read | sync | erase | files
type script struct {
	mem      *disk.Mem
	log      *Log
	full     int
	crowded  bool
	sequence int
}

func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/scripts", func(t *testing.T, path string) {
		s := &script{mem: disk.NewMem()}
		if err := errors.Join(s.mem.MkdirAll("d"), s.mem.SyncDir(".")); err != nil {
			t.Fatal(err)
		}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string { return s.run(t, d) })
	})
}

func (s *script) run(t *testing.T, d *datadriven.TestData) string {
	t.Helper()
	switch d.Cmd {
	case "open":
		var bytes int64
		d.ScanArgs(t, "file-bytes", &bytes)
		s.log = New(Options{FS: s.mem, Dir: "d", FileBytes: bytes, SpaceFor: func(int64) bool { return !s.crowded }, Full: func() { s.full++ },
			Metrics: metrics.NewLog(unregistered{}), Logger: slog.New(slog.DiscardHandler)})
	case "append":
		return s.append(t, d)
	case "release":
		return outcome(s.log.Release())
	case "close":
		return outcome(s.log.Close(false))
	case "kill":
		s.mem = s.mem.KillClone()
	case "power-loss":
		var keep float64
		d.ScanArgs(t, "keep", &keep)
		s.mem = s.mem.CrashClone(keep, 1)
	case "space":
		s.crowded = d.HasArg("none")
	case "flip":
		var file int
		var at int64
		d.ScanArgs(t, "file", &file)
		d.ScanArgs(t, "at", &at)
		return outcome(flip(s.mem, filepath.Join("d", Names[file]), at))
	case "read":
		return s.read()
	case "sync":
		return outcome(Sync(s.mem, "d"))
	case "erase":
		return outcome(Erase(s.mem, "d"))
	case "files":
		var out strings.Builder
		for _, name := range Names {
			if info, err := s.mem.Stat(filepath.Join("d", name)); err == nil {
				fmt.Fprintf(&out, "%s %d\n", name, info.Size)
			}
		}
		return out.String()
	default:
		t.Fatalf("unknown command %s", d.Cmd)
	}
	return ""
}

func outcome(err error) string {
	if err != nil {
		return err.Error() + "\n"
	}
	return ""
}

func (s *script) append(t *testing.T, d *datadriven.TestData) string {
	t.Helper()
	var key string
	var bytes int
	times := 1
	d.ScanArgs(t, "key", &key)
	d.ScanArgs(t, "bytes", &bytes)
	d.MaybeScanArgs(t, "times", &times)
	var out strings.Builder
	for range times {
		s.full = 0
		r, err := s.log.Begin(EntryBytes(int64(len(key)), int64(bytes)))
		if err == nil {
			s.sequence++
			copy(r.Add([]byte(key), bytes), fmt.Sprintf("data %d", s.sequence))
			err = s.log.Append(r)
		}
		switch {
		case err == nil:
			fmt.Fprintf(&out, "data %d is durable", s.sequence)
		default:
			fmt.Fprint(&out, err)
		}
		if s.full > 0 {
			out.WriteString(", Release is wanted")
		}
		out.WriteByte('\n')
	}
	return out.String()
}

func (s *script) read() string {
	var out strings.Builder
	records, damaged, err := Read(s.mem, "d")
	for _, r := range records {
		entries, err := r.Entries()
		if err != nil {
			return err.Error() + "\n"
		}
		for _, e := range entries {
			fmt.Fprintf(&out, "generation %d sequence %d: %s: %s\n", r.Generation, r.Sequence, e.Key, strings.TrimRight(string(e.Data), "\x00"))
		}
	}
	fmt.Fprintf(&out, "%d records", len(records))
	if damaged {
		out.WriteString(", damaged")
	}
	out.WriteString("\n" + outcome(err))
	return out.String()
}

func flip(fsys disk.FS, name string, at int64) error {
	f, err := fsys.OpenReadWrite(name, false)
	if err != nil {
		return err
	}
	b := make([]byte, 1)
	if _, err = f.ReadAt(b, at); err == nil {
		b[0] ^= 0x40
		_, err = f.WriteAt(b, at)
	}
	return errors.Join(err, f.Close())
}

// unregistered is a prometheus.Registerer that discards its collectors.
type unregistered struct{ prometheus.Registerer }

func (unregistered) MustRegister(...prometheus.Collector) {}
