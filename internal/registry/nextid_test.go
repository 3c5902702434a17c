package registry

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// newID registers a schema that no other call with this name does.
func (f *fixture) newID(name string) int32 {
	f.Helper()
	got := f.do(post(name, avro(optional(name))))
	var response registered
	if err := json.Unmarshal(got.Body, &response); err != nil || got.Status != http.StatusOK {
		f.Fatalf("subject %s: got %d %s: %v", name, got.Status, got.Body, err)
	}
	return response.ID
}

// A bubble starts in the year 2000.
func advanceTo2027() { <-time.After(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))) }

func TestRestoresIssueNoIDTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		advanceTo2027()
		f, issued := newFixture(t), map[int32]string{}
		issued[f.newID("first")] = "first"
		backup := slices.Clone(f.log.records)
		for restore := range 4 {
			var last int32
			for i := range 5 {
				name := fmt.Sprintf("s%d_%d", restore, i)
				id := f.newID(name)
				if other, found := issued[id]; found {
					t.Fatalf("the id %d names two schemas: %s and %s", id, other, name)
				}
				if i > 0 && id != last+1 {
					t.Errorf("the id %d follows %d without a restore", id, last)
				}
				issued[id], last = name, id
				f.compact()
			}
			f.log = &memoryLog{rewind: Rewind{Name: fmt.Sprint(restore)}}
			if restore != 1 {
				f.log.rewind.Time = time.Now()
			}
			f.log.add(backup...)
			f.restart()
			f.want(fmt.Sprint("GET /schemas/ids/", last), "40403")
		}
	})
}

func TestIDsNeedNoWaitLongAfterRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		advanceTo2027()
		f := newFixture(t)
		f.log.rewind = Rewind{Name: "a", Time: time.Now().Add(-time.Minute)}
		start := time.Now()
		for i := range 20 {
			f.newID(fmt.Sprint("s", i))
		}
		if waited := time.Since(start); waited != 0 {
			t.Errorf("the registrations have waited for %v", waited)
		}
	})
}

func TestRestoreSkipsIDsWithoutTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		restored := func(highest int) *fixture {
			f := newFixture(t, schemaRecord("a", 1, highest, `"int"`)...)
			f.log.rewind = Rewind{Name: "a", Time: time.Now()}
			return f
		}
		for _, highest := range []int32{7, 1 << 30} { // The clock is wrong, and then the ids are ahead of it.
			f := restored(int(highest))
			first := f.newID("b")
			f.compact()
			if second := f.newID("c"); first <= highest+idJumpMin || second != first+1 {
				t.Errorf("the ids after %d are %d and %d, want one jump", highest, first, second)
			}
			if highest == 7 {
				advanceTo2027()
			}
		}
		restored(math.MaxInt32-5).want(post("b", `"long"`), "42205 have reached")
	})
}
