package transactor

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/coordination/txn"
)

var noProducer = txn.Producer{ID: -1, Epoch: -1}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// TestTimeout checks that an abandoned transaction is aborted after its timeout, and that its producer is fenced.
func TestTimeout(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ctx := context.Background()
		who := must(w.c.Init(ctx, "x", noProducer, timeoutMillis))
		if err := w.write("x", who, 0, 0); err != nil {
			t.Fatal(err)
		}
		pass(timeoutMillis*time.Millisecond - checkInterval)
		if state := must(w.c.Describe(ctx, "x")).State; state != txn.Ongoing {
			t.Fatalf("state %s before the timeout", state)
		}
		pass(2*checkInterval + time.Second)
		synctest.Wait()
		if state := must(w.c.Describe(ctx, "x")).State; state != txn.CompleteAbort {
			t.Fatalf("state %s after the timeout", state)
		}
		if values, open, err := w.visible(); len(values) > 0 || open || err != nil {
			t.Fatalf("got %v, undecided %v, %v", values, open, err)
		}
		if _, err := w.c.Add(ctx, "x", who, txn.VersionBumps, nil); !errors.Is(err, kerr.ProducerFenced) {
			t.Fatalf("got %v, want the producer to be fenced", err)
		}
	})
}

// TestExpiration checks that an unused transactional id expires, and that one in use does not.
func TestExpiration(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ctx := context.Background()
		for _, id := range []string{"old", "used"} {
			must(w.c.Init(ctx, id, noProducer, timeoutMillis))
		}
		pass(expiration - time.Minute)
		must(w.c.Init(ctx, "used", noProducer, timeoutMillis))
		pass(10 * time.Minute)
		synctest.Wait()
		if _, err := w.c.Describe(ctx, "old"); !errors.Is(err, kerr.TransactionalIDNotFound) {
			t.Errorf("old: got %v", err)
		}
		if got := must(w.c.Describe(ctx, "used")); got.Epoch != 1 {
			t.Errorf("used: got %+v", got)
		}
	})
}

// TestMemory checks that idle transactional ids are not kept in memory.
func TestMemory(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for i := range 2000 {
			must(w.c.Init(context.Background(), fmt.Sprint(i), noProducer, timeoutMillis))
		}
		synctest.Wait()
		for _, s := range w.c.host.All() {
			if n := len(s.live); n != 0 {
				t.Errorf("%d transactional ids are in memory", n)
			}
		}
		count := 0
		if err := w.c.List(context.Background(), func(string, *txn.Txn) error { count++; return nil }); err != nil || count != 2000 {
			t.Errorf("%d are listed, %v", count, err)
		}
	})
}

// scenario runs a fixed series of transactions until the disk fails, and records each outcome as the client saw it.
type scenario struct {
	issued  blocks
	outcome map[string]string // value -> "committed", "aborted" or "unknown"
}

var errInterrupted = errors.New("the scenario was interrupted")

// transaction writes to every data partition, and then commits or aborts.
func (p *scenario) transaction(w *world, id string, who txn.Producer, commit bool) (txn.Producer, error) {
	value := fmt.Sprintf("%s/%d", id, who.Epoch)
	p.outcome[value] = "aborted" // the value must be invisible until a commit is requested
	for i := range int32(dataPartitions) {
		if w.write(id, who, i, 0) != nil {
			return who, errInterrupted
		}
	}
	if commit {
		p.outcome[value] = "unknown"
	}
	ended, err := w.c.End(context.Background(), id, who, txn.VersionBumps, commit)
	if err != nil {
		return who, errInterrupted
	}
	if commit {
		p.outcome[value] = "committed"
	}
	return ended.Next, nil
}

func (p *scenario) run(fs disk.FS) error {
	w, err := openWorld(fs, &p.issued)
	if err != nil {
		return errInterrupted
	}
	err = func() error {
		ctx := context.Background()
		x, err := w.c.Init(ctx, "x", noProducer, timeoutMillis)
		if err != nil {
			return errInterrupted
		}
		for i := range 4 {
			if x, err = p.transaction(w, "x", x, i%2 == 0); err != nil {
				return err
			}
		}
		y, err := w.c.Init(ctx, "y", noProducer, timeoutMillis)
		if err != nil {
			return errInterrupted
		}
		p.outcome[fmt.Sprintf("y/%d", y.Epoch)] = "aborted"
		if w.write("y", y, 1, 0) != nil { // the producer abandons this transaction
			return errInterrupted
		}
		if _, err = w.c.Init(ctx, "y", noProducer, timeoutMillis); err != nil {
			return errInterrupted
		}
		_, err = p.transaction(w, "x", x, true)
		return err
	}()
	if closeErr := w.close(); err != nil || closeErr != nil {
		return errInterrupted
	}
	return nil
}

// verify recovers from a crash, and checks that no transaction is partially committed or still open after the timeouts.
func (p *scenario) verify(fs disk.FS) error {
	issued := p.issued
	w, err := openWorld(fs, &issued)
	if err != nil {
		return err
	}
	pass(timeoutMillis*time.Millisecond + 3*checkInterval)
	synctest.Wait()
	values, open, err := w.visible()
	if err == nil {
		err = p.checkOutcomes(values, open)
	}
	if err != nil {
		err = fmt.Errorf("%w\n%s", err, w.describe())
	}
	return errors.Join(err, w.close())
}

// checkOutcomes compares the visible records with the outcomes that the clients saw.
func (p *scenario) checkOutcomes(values map[string]int, open bool) error {
	if open {
		return errors.New("a transaction is open for ever")
	}
	for value, outcome := range p.outcome {
		n := values[value]
		if n != 0 && n != dataPartitions || outcome == "committed" && n == 0 || outcome == "aborted" && n > 0 {
			return fmt.Errorf("%s is %s, and visible on %d of %d partitions", value, outcome, n, dataPartitions)
		}
	}
	return nil
}

// TestCrashAtEveryOperation checks that transactions remain atomic after a crash between any two disk operations.
func TestCrashAtEveryOperation(t *testing.T) {
	longtest.Slow(t)
	runs := 0
	for at := int64(0); ; at += longtest.Or[int64](7, 1) {
		untouched := false
		synctest.Test(t, func(t *testing.T) {
			mem, p := disk.NewMem(), &scenario{outcome: map[string]string{}}
			faults := disk.NewFaults(disk.Fault{At: at, Kind: disk.FaultCrash})
			err := p.run(disk.NewFaulty(mem, faults))
			if untouched = faults.Fired() == 0; untouched && err != nil {
				t.Fatalf("an untouched run: %v", err)
			}
			lost := mem.KillClone()
			if err := lost.RemoveAll(storeDir); err != nil {
				t.Fatal(err)
			}
			for name, left := range map[string]*disk.Mem{
				"kill": mem.KillClone(), "power": mem.CrashClone(0, at), "half of the unsynced": mem.CrashClone(0.5, at), "store lost": lost,
			} {
				if err := p.verify(left); err != nil {
					t.Fatalf("crash at %d, %s: %v", at, name, err)
				}
			}
		})
		if runs++; untouched || t.Failed() {
			break
		}
	}
	if t.Logf("%d runs", runs); runs < 10 && !t.Failed() {
		t.Fatalf("untouched after only %d runs", runs)
	}
}
