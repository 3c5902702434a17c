package copier

import (
	"strings"
	"testing"
	"time"

	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

const importedEpoch = 30 * testEpochBase

// stopByImport copies four records, and then stops the copy by a jump of the source's epoch.
func (r *rig) stopByImport(change func(*rig)) {
	r.src.add(plain(0, 2), plain(2, 2))
	r.start()
	r.then(func() { r.src.epoch = importedEpoch })
	r.expect("0 [0 2] 4", "diverged: has reached")
	r.setState(migrate.Stopped)
	r.then(func() { change(r) })
}

func TestStoppedCopyIsVerifiedAndResumed(t *testing.T) {
	scenario(t, "import", 1, func(r *rig) {
		r.stopByImport(func(r *rig) { r.src.add(plain(4, 2)) })
		if p := r.verify()[0]; !p.Continued || p.Problem == "" {
			r.t.Fatalf("got %+v", p)
		}
		r.record.Resumed = time.Now()
		resumed := r.imported(migrate.Copying)
		resumed.EpochBase = importedEpoch + migrate.EpochMargin
		r.check(r.catalog.SetImports(map[[16]byte]catalog.Import{r.topic().ID: resumed}))
		r.pass(3 * retryMax)
		for range 2 {
			r.expect("0 [0 2 4] 6", "")
			if epoch := r.topic().Partitions[0].LeaderEpoch(); epoch < resumed.EpochBase {
				r.t.Errorf("the leader epoch %d is below the copied ones", epoch)
			}
			r.start()
		}
	})
}

func TestStoppedCopyThatDivergedIsNotContinued(t *testing.T) {
	for problem, change := range map[string]func(*rig){
		"ends at offset 2": func(r *rig) {
			r.src.batches = r.src.batches[:1]
			r.src.add(plain(2, 2), plain(4, 2))
		},
		"none can be compared": func(r *rig) {
			r.src.add(plain(4, 2))
			r.src.start = 4
		},
	} {
		scenario(t, problem, 1, func(r *rig) {
			r.stopByImport(change)
			if p := r.verify()[0]; p.Continued || p.Start != 0 || !strings.Contains(p.Problem, problem) {
				r.t.Errorf("wrong verdict on a stopped copy: %+v", p)
			}
		})
	}
}

func TestEmptyCopyIsContinuedOnlyFromItsStart(t *testing.T) {
	for name, start := range map[string]int64{"import": 4, "restore": 0} {
		scenario(t, name, 1, func(r *rig) {
			r.src.add(plain(0, 2), plain(2, 2))
			r.start()
			r.then(func() { r.src.start = 4 })
			r.verify() // moves the log start
			r.expect("4 [] 4", "")
			r.then(func() { r.src.epoch = importedEpoch })
			r.setState(migrate.Stopped)
			r.then(func() {
				r.src.add(plain(4, 2))
				r.src.start = start
			})
			if p := r.verify()[0]; p.Continued != (start == 4) {
				r.t.Errorf("wrong verdict on an empty copy: %+v", p)
			}
		})
	}
}
