package pidstore

import (
	"errors"
	"sync"
	"testing"

	"ottla/internal/base/longtest"
	"ottla/internal/base/metrics"
)

func newIDs(t *testing.T, b *blocks) *IDs {
	t.Helper()
	ids, err := NewIDs(b, metrics.New().Producers)
	if err != nil {
		t.Fatal(err)
	}
	return ids
}

// TestNoIDTwice, from many goroutines, over many blocks and restarts, with foreign ids
// in between.
func TestNoIDTwice(t *testing.T) {
	b := &blocks{next: 5000}
	var mu sync.Mutex
	seen := map[int64]bool{}
	for range 3 {
		ids := newIDs(t, b)
		var wg sync.WaitGroup
		for g := range 4 {
			wg.Go(func() {
				for i := range 2 * IDBlockCount / 4 {
					pid, err := ids.Next()
					if err != nil {
						t.Error(err)
						return
					}
					mu.Lock()
					if seen[pid] {
						t.Errorf("id %d twice", pid)
					}
					seen[pid] = true
					mu.Unlock()
					if pid >= ids.Issued() || pid >= ids.Limit() {
						t.Errorf("id %d is not below %d and %d", pid, ids.Issued(), ids.Limit())
					}
					if g == 0 && i%1000 == 0 {
						foreign := ids.Issued() + int64(i%7)*IDBlockCount/3
						if err := ids.Raise(foreign); err != nil {
							t.Error(err)
						}
						if ids.Issued() <= foreign {
							t.Errorf("id %d may still be issued", foreign)
						}
					}
				}
			})
		}
		wg.Wait()
		ids.Close()
	}
}

// TestNextDoesNotWait while the next block is being reserved, until the current one
// is used up.
func TestNextDoesNotWait(t *testing.T) {
	b := &blocks{next: 1000}
	ids := newIDs(t, b)
	b.mu.Lock()
	b.gate = make(chan struct{})
	b.mu.Unlock()
	for range IDBlockCount {
		if _, err := ids.Next(); err != nil {
			t.Fatal(err)
		}
	}
	got := make(chan int64)
	go func() {
		pid, err := ids.Next()
		if err != nil {
			t.Error(err)
		}
		got <- pid
	}()
	select {
	case pid := <-got:
		t.Fatalf("id %d of a block that is not durable", pid)
	default:
	}
	close(b.gate)
	if pid := <-got; pid != 1000+IDBlockCount {
		t.Fatalf("got %d, want %d", pid, 1000+IDBlockCount)
	}
	ids.Close()
}

// TestReservationFails: no id is made up, and the next call tries again.
func TestReservationFails(t *testing.T) {
	broken := errors.New("disk full")
	if _, err := NewIDs(&blocks{fail: broken}, metrics.New().Producers); !errors.Is(err, broken) {
		t.Fatalf("got %v", err)
	}
	b := &blocks{next: 1000}
	ids := newIDs(t, b)
	b.mu.Lock()
	b.fail = broken
	b.mu.Unlock()
	for i := range IDBlockCount {
		if _, err := ids.Next(); err != nil {
			t.Fatalf("id %d: %v", i, err)
		}
	}
	if pid, err := ids.Next(); !errors.Is(err, broken) {
		t.Fatalf("got %d, %v", pid, err)
	}
	if err := ids.Raise(ids.Limit() + 5); !errors.Is(err, broken) {
		t.Fatalf("Raise: %v", err)
	}
	b.mu.Lock()
	b.fail = nil
	b.mu.Unlock()
	if pid, err := ids.Next(); err != nil || pid != 1000+IDBlockCount {
		t.Fatalf("got %d, %v", pid, err)
	}
	ids.Close()
}

// again is a block store that forgets.
type again struct{ blocks }

func (*again) ReserveProducerIDs(int64, int64, uint32) (int64, int64, error) { return 1000, 2000, nil }

func TestBlocksReservedTwiceAreRefused(t *testing.T) {
	ids, err := NewIDs(&again{}, metrics.New().Producers)
	if err != nil {
		t.Fatal(err)
	}
	if err := ids.Raise(ids.Limit() + 1); !errors.Is(err, ErrIDsReserved) {
		t.Fatalf("got %v, want ErrIDsReserved", err)
	}
	ids.Close()
}

func TestRecentlyIssuedByMarks(t *testing.T) {
	b := &blocks{next: 1000}
	ids := newIDs(t, b) // mark 1000 at age 0
	ids.raiseAge(500)
	if err := ids.Raise(ids.Limit()); err != nil { // mark at age 500
		t.Fatal(err)
	}
	second := ids.Issued()
	skipped := second - 1
	late, err := ids.Next()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name            string
		pid, created    int64
		age, expiration uint32
		want            bool
	}{
		{"just issued", late, 1000, 500, 100, true},
		{"issued before the partition", late, late + 1, 500, 100, false},
		{"by the partition's first producer", late, late, 500, 100, true},
		{"not issued yet", late + 1, 1000, 500, 100, false},
		{"skipped for a foreign producer", skipped, 1000, 500, 1000, false},
		{"another cluster's below ours", 999, 0, 500, 1000, false},
		{"expired", late, 1000, 600, 100, false},
		{"nearly expired", late, 1000, 599, 100, true},
		{"young cluster", late, 1000, 50, 100, true},
	} {
		if got := ids.RecentlyIssued(c.pid, c.created, c.age, c.expiration); got != c.want {
			t.Errorf("%s: got %v", c.name, got)
		}
	}
	ids.Close()
}

// TestMarksFollowTheAge issues ids for 40 days at several rates, with and without restarts. An id must count as
// recently issued for nearly the whole expiration, and never for longer.
func TestMarksFollowTheAge(t *testing.T) {
	longtest.Slow(t)
	const hour, day = 3600, 24 * 3600
	for _, c := range []struct {
		name          string
		pause         uint32 // between two ids, in seconds
		skip          int64  // ids that pass in a pause
		restartsEvery int    // pauses; 0: never
	}{
		{"an id every 30 hours", 30 * hour, 0, 0},
		{"an id every 20 minutes", 1200, 0, 0},
		{"a block every 7 hours", 1200, IDBlockCount / 21, 0},
		{"a block every 40 minutes", 1200, IDBlockCount / 2, 0},
		{"a restart before each id", 1200, 0, 1},
		{"a restart every 10 hours", 1200, 0, 30},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := &blocks{next: 1000}
			start := func(age uint32) *IDs {
				ids := newIDs(t, b)
				ids.raiseAge(age)
				ids.setExpiration(day)
				return ids
			}
			ids := start(0)
			var issued []IssueMark
			for age := c.pause; age < 40*day; age += c.pause {
				ids.raiseAge(age)
				pid, err := ids.Next()
				if err != nil {
					t.Fatal(err)
				}
				issued = append(issued, IssueMark{pid, age})
				if err := ids.Raise(pid + c.skip); err != nil {
					t.Fatal(err)
				}
				ids.Close()
				ids.mu.skipped = nil // these ids stand for issued ones
				if c.restartsEvery > 0 && len(issued)%c.restartsEvery == 0 {
					ids = start(age)
				}
				for _, x := range issued[max(len(issued)-80, 0):] {
					recent := ids.RecentlyIssued(x.PID, 0, age, day)
					if since := age - x.Age; since <= day-hour && !recent || since >= day && recent {
						t.Fatalf("at age %d, an id issued %d s ago is recent: %v", age, since, recent)
					}
				}
			}
			if n := len(b.IssueMarks()); n > IssueMarksMax || ids.First() != 1000 {
				t.Errorf("%d marks, and the first id is %d", n, ids.First())
			}
		})
	}
}

// TestMarkWrites checks that only an issued id causes a write, once in an interval, and that a failed write stops no
// producer and is repeated.
func TestMarkWrites(t *testing.T) {
	const day = 24 * 3600
	b := &blocks{next: 1000}
	ids := newIDs(t, b)
	ids.setExpiration(day)
	issue := func(age uint32, wantWrites int) int64 {
		t.Helper()
		before := b.calls
		ids.raiseAge(age)
		pid, ok := ids.TryNext()
		if ok == (wantWrites > 0) || b.calls != before {
			t.Fatalf("age %d: TryNext reports %v after %d writes", age, ok, b.calls-before)
		}
		if !ok {
			var err error
			if pid, err = ids.Next(); err != nil {
				t.Fatal(err)
			}
		}
		if got := b.calls - before; got != wantWrites || !ids.RecentlyIssued(pid, 0, age, day) {
			t.Fatalf("age %d: %d writes, want %d; recent: %v", age, got, wantWrites, ids.RecentlyIssued(pid, 0, age, day))
		}
		return pid
	}
	first := issue(3599, 0)
	issue(3600, 1)
	issue(7199, 0)
	b.fail = errors.New("disk full")
	unsaved := issue(3*day, 1)
	issue(3*day, 0)
	b.fail = nil
	if last := issue(3*day+10, 1); last != first+5 {
		t.Errorf("the sixth id is %d after the first: marks must skip none", last-first)
	}
	if !newIDs(t, b).RecentlyIssued(unsaved, 0, 3*day+10, day) {
		t.Error("the mark whose write failed was not saved later")
	}
}

func TestAddMark(t *testing.T) {
	var marks []IssueMark
	for i := range int64(10_000) {
		marks = AddMark(marks, IssueMark{PID: 1000 + i*IDBlockCount, Age: uint32(i / 3 * 7)})
		if len(marks) > IssueMarksMax {
			t.Fatalf("%d marks", len(marks))
		}
	}
	for i, m := range marks {
		// A mark stays true: ids from it on were issued at its age or later.
		if issued := uint32((m.PID - 1000) / IDBlockCount / 3 * 7); m.Age > issued {
			t.Errorf("mark %+v claims too much, the id is of age %d", m, issued)
		}
		if i > 0 && (marks[i-1].PID >= m.PID || marks[i-1].Age >= m.Age) {
			t.Errorf("marks %+v and %+v do not ascend", marks[i-1], m)
		}
	}
	if last := marks[len(marks)-1]; last.Age < 9_999/3*7-7 {
		t.Errorf("the latest mark is %+v", last)
	}
}

// TestSkipPast checks that the ids of another cluster are neither issued nor taken for recently issued ones, also after
// a restart, and that this cluster's ids on both sides of them still are.
func TestSkipPast(t *testing.T) {
	const foreign = 1 << 45
	b := &blocks{next: 1 << 33}
	ids := newIDs(t, b)
	nextAfter := func(pid int64) int64 {
		if err := ids.SkipPast(pid); err != nil {
			t.Fatal(err)
		}
		next, err := ids.Next()
		if err != nil {
			t.Fatal(err)
		}
		return next
	}
	before := nextAfter(5000)
	if before != 1<<33 || nextAfter(pidMax) != before+1 {
		t.Fatal("skipped an id that is out of reach")
	}
	after := nextAfter(foreign)
	if after < foreign+skipCount || nextAfter(foreign) != after+1 {
		t.Fatalf("continued at %d, then at %d", after, ids.Issued())
	}
	for restarts := range 2 {
		for pid, want := range map[int64]bool{before: true, foreign - 1e9: false, foreign + 1e9: false, after: true} {
			if ids.RecentlyIssued(pid, 0, 10, 1000) != want {
				t.Errorf("after %d restarts: RecentlyIssued(%d) is not %v", restarts, pid, want)
			}
		}
		ids.Close()
		ids = newIDs(t, b)
	}
}

// Two clusters that have copied from one source may later copy from each other.
func TestCopiesOfOneSourceIssueDifferentIDs(t *testing.T) {
	a, b := newIDs(t, &blocks{next: 1 << 33}), newIDs(t, &blocks{next: 1 << 34})
	if err := errors.Join(a.SkipPast(1<<45), b.SkipPast(1<<45)); err != nil {
		t.Fatal(err)
	}
	if distance := a.Issued() - b.Issued(); max(distance, -distance) < IDBlockCount {
		t.Errorf("the clusters continue at %d and %d", a.Issued(), b.Issued())
	}
}
