package cli

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
)

// testStore runs commands on a store in a directory. Their data directories are in memory.
type testStore struct {
	objects.Store
	t     *testing.T
	dir   string
	fs    disk.FS
	stdin io.Reader
	// databases are those that --log can name.
	databases map[string]*testDatabase
	environ   []string
}

func newTestStore(t *testing.T, fsys disk.FS) *testStore {
	s := &testStore{t: t, dir: t.TempDir(), fs: fsys, stdin: strings.NewReader("")}
	var err error
	s.Store, _, err = objects.Open(s.dir)
	s.must(err)
	return s
}

func (s *testStore) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// exec runs a command, and returns its exit code and output.
func (s *testStore) exec(args string) (int, string) {
	var out bytes.Buffer
	env := Env{Args: strings.Fields(args), Stdin: s.stdin, Stdout: &out, Stderr: &out, FS: s.fs, Environ: s.environ, Dial: dialOf(s.t)}
	if sim := simulationOf(s.t); sim != nil {
		port := sim.peers.Listen("127.0.0.1:0")
		defer port.Close()
		env.Peers = port
	}
	if s.databases != nil {
		env.OpenDatabase = s.openDatabase
	}
	if env.Args[0] == "cluster" {
		env.Args = append(env.Args, "--store", s.dir)
	}
	code := Run(s.t.Context(), env)
	return code, out.String()
}

// run runs a command, and checks its exit code and that its output contains each text.
func (s *testStore) run(args string, code int, texts ...string) string {
	s.t.Helper()
	got, out := s.exec(args)
	if got != code {
		s.t.Fatalf("%s: exit code %d, want %d:\n%s", args, got, code, out)
	}
	for _, text := range texts {
		if !strings.Contains(out, text) {
			s.t.Errorf("%s: the output lacks %q:\n%s", args, text, out)
		}
	}
	return out
}

// split takes over volume 0, and splits it to each modulus in turn.
func (s *testStore) split(level int, moduli ...uint32) {
	s.t.Helper()
	ctx := s.t.Context()
	v, err := volume.Open(ctx, volume.Options{Store: s, Local: disk.NewMem(), Dir: "/copy", Level: level, Interval: -1})
	s.must(err)
	for _, m := range moduli {
		s.must(volume.Grow(ctx, s, v.Share().Modulus, m))
		s.must(v.Split(ctx, m))
	}
	s.must(v.Close(ctx))
}

// beat writes the heartbeats of broker 7 until stop is called.
func (s *testStore) beat(e member.Entry) (stop func()) {
	var running sync.WaitGroup
	stopped := make(chan struct{})
	running.Go(func() {
		for e.Format, e.ID, e.State = 1, 7, member.StandsBy; ; e.Beat++ {
			text, _ := json.Marshal(e)
			if err := s.Put(s.t.Context(), "b/7", text); err != nil {
				s.t.Error(err)
			}
			select {
			case <-time.After(3 * time.Second):
			case <-stopped:
				return
			}
		}
	})
	synctest.Wait()
	return func() { close(stopped); running.Wait() }
}

// lateYes confirms a command after it has called itself.
type lateYes func()

func (f lateYes) Read(p []byte) (int, error) { f(); return copy(p, "y\n"), io.EOF }

func TestGrowRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestStore(t, disk.NewMem())
		s.run("cluster grow", 2, "--volumes N")
		s.run("cluster grow --volumes 3", 1, "store.volumes")
		s.split(1)
		s.run("cluster grow --volumes 3", 1, "ottla cluster upgrade")
		s.run("cluster upgrade --yes", 0)
		s.run("cluster grow --volumes 1", 0, "already has 1 volume")
		s.run("cluster grow --volumes 3 --yes", 1, "no broker is running", "nothing was changed")
		stop := s.beat(member.Entry{Version: "old"})
		s.run("cluster grow --volumes 3 --yes", 1, "broker 7 (version old")
		stop()

		stop = s.beat(member.Entry{Splits: true, Settings: map[string]string{"store.commit.interval.ms": "200"}})
		out := s.run("cluster grow --volumes 20", 2, "$43.20 a day", "cannot shrink", "group.state.memory.bytes", "add --yes")
		if strings.Contains(out, "producer.state") {
			t.Errorf("a sufficient budget is mentioned:\n%s", out)
		}
		s.stdin = lateYes(func() { s.must(volume.Grow(t.Context(), s, 1, 3)) })
		s.run("cluster grow --volumes 2", 1, "another command has requested 3")
		for count, want := range map[string]string{
			"0": "1 to 256", "-3": "1 to 256", "2": "cannot shrink; the next possible count is 6", "4": "next possible count is 6",
			"7": "choose 6 or 9", "256": "highest possible count is 255", "258": "limit is 256", "4294967299": "limit is 256",
		} {
			s.run("cluster grow --yes --volumes "+count, 2, want)
		}
		s.run("cluster grow --volumes 3", 1, "0 of 3 volumes", "no progress for 30s", "no progress for 5m", "remains in effect")
		stop()
		s.run("cluster grow --volumes 3", 1, "no broker is running; the growth continues")
	})
}
