package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
)

// compareAtLevel3 requires that c finds no fault, and exports the user's files to the directory below.
func (u user) compareAtLevel3(step string, c *checker, below string, wantOpen bool) {
	t := u.t
	t.Helper()
	out := t.TempDir()
	export, err := newOutput(out)
	u.do(err)
	c.export = export
	u.do(c.run(t.Context()))
	if got, want := files(t, disk.OS(), out+below), files(t, u.v.FS(), dir); len(c.faults) > 0 || !maps.Equal(got, want) {
		t.Fatalf("%s: faults %q, files %q, want %q", step, c.faults, got, want)
	}
	if h := c.volumes[0].newest; h.level != 3 || (h.Database != "") != wantOpen {
		t.Fatalf("%s: the newest head is %+v; want level 3, and open = %t", step, h, wantOpen)
	}
}

// TestStoreAtLevel3 follows a store through an upgrade, switches of its tail, a takeover, a split and an accepted loss.
func TestStoreAtLevel3(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, store, db := t.Context(), objects.NewMem(), logdb.NewMem()
		var advice atomic.Pointer[volume.Advice]
		advice.Store(&volume.Advice{})
		o := volume.Options{
			Store: store, Database: db, Level: 2, Dir: dir, Interval: -1, CheckpointBytes: 1000, Keep: -1,
			Advise: func() volume.Advice { return *advice.Load() },
		}
		open := func() user {
			o.Local = disk.NewMem()
			v, err := volume.Open(ctx, o)
			user{t: t}.do(err)
			return user{t, v}
		}
		u := open()
		follow := func(a volume.Advice) {
			advice.Store(&a)
			u.write("first", []byte(time.Now().String()))
			<-time.After(5 * time.Second)
			u.write("second", []byte(time.Now().String()))
		}
		compare := func(step, below string, rows table, wantOpen bool) {
			t.Helper()
			u.compareAtLevel3(step, &checker{store: store, table: rows}, below, wantOpen)
		}
		opening, closing := volume.Advice{Raise: true, Open: true}, volume.Advice{Raise: true, Close: errors.New("a test")}
		u.write("before", []byte("the upgrade"))
		follow(opening)
		compare("upgraded", "", memTable(db), true)
		follow(closing)
		compare("closed", "", nil, false)
		follow(opening)
		compare("opened", "", memTable(db), true)
		var switched bool
		compare("switched during the check", "", func(ctx context.Context, log string, number, from uint64) ([]row, error) {
			if !switched {
				switched = true
				follow(closing)
				follow(opening)
			}
			return memTable(db)(ctx, log, number, from)
		}, true)
		former := u
		u = open()
		_ = former.v.Close(ctx) // It has lost the volume.
		follow(opening)
		compare("taken over", "", memTable(db), true)
		u.write("checkpoint", make([]byte, 2000))
		<-time.After(time.Minute) // until the objects that have switched the tail are deleted
		compare("swept", "", memTable(db), true)

		former, o.Database, o.Local = u, nil, disk.NewMem()
		_, err := volume.AcceptLoss(ctx, o, func(disk.FS, string, *volume.Loss) error { return nil })
		u.do(err)
		_ = former.v.Close(ctx)
		o.Database = db
		u = open()
		follow(opening)
		compare("after a loss", "", memTable(db), true)
		u.do(errors.Join(volume.Grow(ctx, store, 1, 2), u.v.Split(ctx, 2)))
		compare("split", "/volume_1", memTable(db), true)
		u.close()
		if found := check(t, store, "").faults; len(found) > 0 {
			t.Errorf("after a clean stop, without the database: %q", found)
		}
	})
}

// The ids of the samples at level 3.
var idA, idB, idC, idTable = strings.Repeat("a", 32), strings.Repeat("b", 32), strings.Repeat("c", 32), strings.Repeat("f", 32)

func voidOf(ids ...string) string {
	var all []string
	for _, id := range ids {
		all = append(all, `{"log":"`+id+`","table":"`+idTable+`"}`)
	}
	return `,"void":[` + strings.Join(all, ",") + `]`
}

const serverOfSample = `,"server":{"table":"ffffffffffffffffffffffffffffffff","timeline":"1/1"}`

func openAt(id string, number, epoch int) string {
	return fmt.Sprintf(`,"database":%q,"row":{"number":%d,"epoch":%d}%s`, id, number, epoch, serverOfSample)
}

// switched returns a store that rises to level 3, closes its tail, opens another, accepts its loss, and opens a third.
func switched() (sample, map[string][]row) {
	s, inherited := sample{"level/3": `{"format":1,"epoch":1}`}, `,"database":"`+idA+`"`
	for i, h := range []string{
		`3,"epoch":1,"owner":7,"fence":true` + inherited,
		`4,"epoch":1,"owner":7` + inherited + `,"row":{"number":4,"epoch":1}`,
		`4,"epoch":1,"owner":7` + voidOf(idA),
		`4,"epoch":1,"owner":7` + openAt(idB, 1, 1) + voidOf(idA),
		`4,"epoch":1,"owner":7` + openAt(idB, 5, 1) + voidOf(idA),
		`4,"epoch":2,"owner":8,"fence":true` + openAt(idB, 5, 1) + voidOf(idA),
		`4,"epoch":2,"owner":8` + voidOf(idA),
		`4,"epoch":3,"fence":true` + voidOf(idA),
		`4,"epoch":4,"owner":9,"fence":true` + voidOf(idA),
		`4,"epoch":4,"owner":9` + openAt(idC, 1, 4),
	} {
		s[logOf(0, uint64(i+1))] = `{"format":` + h + `}`
	}
	return s, map[string][]row{tableLog: {{data: []byte(idTable)}}, idC: {{mark: mark{1, 4}}, {mark{2, 4}, []byte("\x07\x01d")}}}
}

// expectAtLevel3 requires a fault, or none if want is empty.
func expectAtLevel3(t *testing.T, s sample, rows map[string][]row, want string) {
	t.Helper()
	c := &checker{store: s.store(t), table: func(_ context.Context, log string, _, _ uint64) ([]row, error) { return rows[log], nil }}
	err := c.run(t.Context())
	if found := strings.Join(c.faults, "\n"); err != nil || !strings.Contains(found, want) || want == "" && found != "" {
		t.Errorf("found %q and %v, want %q", found, err, want)
	}
}

// TestRulesOfFormat4 breaks one rule at a time.
func TestRulesOfFormat4(t *testing.T) {
	// If old is empty, by is the whole object.
	for _, c := range []struct{ object, old, by, want string }{
		{"gone/" + idA, "", `{"format":1}`, ""},
		{"gone/" + idA, "", `{"format":2}`, "unsupported format 2"},
		{"void/fffffffffffffffe" + idA, "", " ", ""},
		{"void/" + idA, "", " ", "invalid object name"},
		{"gone/abc", "", `{"format":1}`, "invalid object name"},
		{"level/4", "", `{"format":1,"epoch":1}`, "invalid object name"},
		{logOf(0, 4), `"format":4`, `"format":3`, "has fields of format 4"},
		{logOf(0, 3), "", `{"format":2,"epoch":1,"owner":7}`, "level 2 comes after level 3"},
		{logOf(0, 2), `"epoch":1,"owner":7`, `"epoch":2,"owner":6,"fence":true`, "level 3 comes after level 2"},
		{logOf(0, 1), `"format":3`, `"format":4`, "starts with an open tail"},
		{logOf(0, 3), `,"void"`, serverOfSample + `,"void"`, "a closed tail has a server or a row"},
		{logOf(0, 3), `,"void"`, `,"row":{"number":4,"epoch":1},"void"`, "a closed tail has a server or a row"},
		{logOf(0, 3), voidOf(idA), "", "closes without a void sequence"},
		{logOf(0, 3), voidOf(idA), voidOf(idC, idA), "was never the tail"},
		{logOf(0, 3), voidOf(idA), voidOf(idA, idA), "listed twice"},
		{logOf(0, 3), voidOf(idA), voidOf("a"), "has an invalid id"},
		{logOf(0, 3), voidOf(idA), voidOf(slices.Repeat([]string{idA}, 17)...), "17 sequences are void"},
		{logOf(0, 3), voidOf(idA), openAt(idC, 1, 1), "opens before the last one has closed"},
		{logOf(0, 4), voidOf(idA), voidOf(idB), "is in use"},
		{logOf(0, 4), serverOfSample, "", "must describe its server"},
		{logOf(0, 4), `"1/1"`, `""`, "needs the id of a table, a timeline and a row"},
		{logOf(0, 4), `"number":1`, `"number":2`, "a tail opens with row 2"},
		{logOf(0, 4), `]}`, "]}\x07\x01e", "opens a tail has changes"},
		{logOf(0, 5), `"1/1"`, `"1/2"`, "the server of an open tail has changed"},
		{logOf(0, 5), `"1/1"`, `"1/1","synchronous":true`, "the server of an open tail has changed"},
		{logOf(0, 6), voidOf(idA), "", "a fence must repeat"},
		{logOf(0, 6), openAt(idB, 5, 1), "", "a fence must repeat"},
		{logOf(0, 7), voidOf(idA), strings.ReplaceAll(voidOf(idB), idTable, idC), "is listed with another"},
		{logOf(0, 8), `"epoch":3,"fence":true`, `"epoch":2,"owner":8`, "a commit follows an accepted loss"},
		{logOf(0, 10), idC, idB, "the former log id"},
		{logOf(0, 10), `"epoch":4}`, `"epoch":3}`, "have a row from epoch 4 on"},
	} {
		t.Run(c.want, func(t *testing.T) {
			s, rows := switched()
			if c.old != "" {
				c.by = strings.Replace(s[c.object], c.old, c.by, 1)
			}
			s[c.object] = c.by
			expectAtLevel3(t, s, rows, c.want)
		})
	}
}

func TestRowsAtLevel3(t *testing.T) {
	records := []row{{mark{4, 1}, []byte("a record")}}
	for want, c := range map[string]struct {
		log  string
		rows []row
	}{
		"this one has the id":               {tableLog, []row{{data: []byte(idC)}}},
		"is no longer listed as void":       {idA, records},
		"which the database does not have":  {idC, nil},
		"starts with row 0 of epoch 0":      {idC, []row{{}, {mark: mark{1, 4}}}},
		"starts with row 1 of epoch 4, and": {idC, []row{{mark{1, 4}, []byte("\x07\x01d")}}},
	} {
		t.Run(want, func(t *testing.T) {
			s, rows := switched()
			rows[c.log] = c.rows
			expectAtLevel3(t, s, rows, want)
		})
	}
	t.Run("a database that is declared gone may have rows", func(t *testing.T) {
		s, rows := switched()
		s["gone/"+idA], rows[idA] = `{"format":1}`, records
		expectAtLevel3(t, s, rows, "")
	})
	t.Run("a child starts closed", func(t *testing.T) {
		s := grown()
		s[logOf(3, 1)] = `{"format":4,"epoch":1,"fence":true,"base":"v/1/base/2/2","modulus":4` + openAt(idA, 1, 1) + `}`
		expectAtLevel3(t, s, nil, "starts with an open tail")
	})
}
