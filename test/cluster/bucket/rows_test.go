package main

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
)

func memTable(db *logdb.Mem) table {
	return func(ctx context.Context, log string, number, from uint64) (all []row, err error) {
		if log == tableLog {
			id, err := db.TableID(ctx)
			return []row{{data: []byte(id)}}, err
		}
		rows, err := db.Read(ctx, logdb.Key{Log: log, Volume: uint32(number)}, from)
		for _, r := range rows {
			all = append(all, row{mark{r.Number, uint64(r.Epoch)}, r.Data})
		}
		return all, err
	}
}

// TestStoreWithDatabase follows a store through a move, a split and an accepted loss, and reads it while it has rows.
func TestStoreWithDatabase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, store, db := t.Context(), objects.NewMem(), logdb.NewMem()
		o := volume.Options{Store: store, Local: disk.NewMem(), Dir: dir, Interval: -1, CheckpointBytes: 1000, Keep: -1}
		open := func() user {
			o.Database = db
			v, err := volume.Open(ctx, o)
			user{t: t}.do(err)
			return user{t, v}
		}
		compare := func(u user, below string, rows table) {
			t.Helper()
			out := t.TempDir()
			export, err := newOutput(out)
			u.do(err)
			c := &checker{store: store, table: rows, export: export}
			u.do(c.run(ctx))
			if got, want := files(t, disk.OS(), out+below), files(t, u.v.FS(), dir); len(c.faults) > 0 || !maps.Equal(got, want) {
				t.Fatalf("faults %q, files %q, want %q", c.faults, slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)))
			}
		}
		u := own(t, store, 1, -1)
		u.write("before", []byte("the move"))
		u.close()
		u.do(volume.Upgrade(ctx, store, 1, 2))
		_, err := volume.MoveLog(ctx, store, db)
		u.do(err)
		if err := (&checker{store: store}).run(ctx); err == nil || !strings.Contains(err.Error(), "-log") {
			t.Errorf("without the database: %v", err)
		}
		u = open()
		u.write("large", bytes.Repeat([]byte("part"), 1<<20+1))
		<-time.After(time.Second)
		u.write("row", []byte("only in the database"))
		compare(u, "", memTable(db))
		overtaken := false
		compare(u, "", func(ctx context.Context, log string, number, from uint64) ([]row, error) {
			rows, err := memTable(db)(ctx, log, number, from)
			if !overtaken {
				overtaken = true
				u.write("later", []byte("bundled and trimmed during the check"))
				<-time.After(5 * time.Second)
			}
			return rows, err
		})
		u.do(errors.Join(volume.Grow(ctx, store, 1, 2), u.v.Split(ctx, 2)))
		compare(u, "/volume_1", memTable(db))
		u.close()

		db = logdb.NewMem()
		o.Database = db
		_, err = volume.AcceptLoss(ctx, o, func(fsys disk.FS, dir string, _ *volume.Loss) error {
			return fsys.MkdirAll(dir + "/marked")
		})
		u.do(err)
		u = open()
		compare(u, "/volume_0", memTable(db))
		u.write("checkpoint", make([]byte, 2000))
		<-time.After(time.Minute) // until the object that has changed the log id is deleted
		compare(u, "/volume_0", memTable(db))
		u.close()
	})
}

// expectWithRows returns a function that requires a fault in a store and its rows, or none if want is empty.
func expectWithRows(t *testing.T) func(s sample, rows []row, want string) {
	return func(s sample, rows []row, want string) {
		t.Helper()
		c := &checker{store: s.store(t), table: func(context.Context, string, uint64, uint64) ([]row, error) { return rows, nil }}
		err := c.run(t.Context())
		if found := strings.Join(c.faults, "\n"); err != nil || !strings.Contains(found, want) || want == "" && found != "" {
			t.Errorf("found %q and %v, want %q", found, err, want)
		}
	}
}

func TestRulesOfLostRows(t *testing.T) {
	const row1, missing = `,"row":{"number":1,"epoch":1}`, `,"missing":{"number":2,"epoch":1}`
	const commit, fence = `"epoch":2,"owner":5`, `"epoch":3,"owner":4,"fence":true`
	ends := func(heads ...string) sample {
		s, start := sample{}, []string{`"epoch":1,"owner":6,"fence":true`, `"epoch":1,"owner":6` + row1, commit + `,"fence":true` + row1}
		for i, h := range append(start, heads...) {
			s[logOf(0, uint64(i+1))] = `{"format":3,"database":"` + strings.Repeat("a", 32) + `",` + h + `}`
		}
		return s
	}
	primary, standby := []row{{mark: mark{1, 1}}, {mark: mark{2, 1}}}, []row{{mark: mark{1, 1}}, {mark: mark{2, 2}}}
	expect := expectWithRows(t)
	expect(ends(commit+row1+missing, fence+row1+missing), primary, "")
	expect(ends(commit+row1+missing, fence+row1), standby, "the log misses row 2 of epoch 1")
	expect(ends(fence+row1+missing), primary, "a fence misses row 2")
	expect(ends(commit+row1, commit+row1+missing), primary, "must follow a fence")
	expect(ends(commit+row1+`,"missing":{"number":1,"epoch":1}`), primary, "cannot miss row 1")
	expect(ends(commit+`,"row":{"number":2,"epoch":1}`), primary, "a false bundle")
}

// TestRulesOfFormat3 breaks one rule at a time, in a store that was moved and has accepted a loss.
func TestRulesOfFormat3(t *testing.T) {
	a, b := `"database":"`+strings.Repeat("a", 32)+`"`, `"database":"`+strings.Repeat("b", 32)+`"`
	heads := []string{
		`{"format":2,"epoch":1,"owner":7,"fence":true}`,
		`{"format":3,"epoch":2,"fence":true,` + a + `}`,
		`{"format":3,"epoch":3,"owner":8,"fence":true,` + a + `}`,
		`{"format":3,"epoch":3,"owner":8,` + a + `,"row":{"number":5,"epoch":3}}`,
		`{"format":3,"epoch":4,"owner":9,"fence":true,` + a + `,"row":{"number":5,"epoch":3}}`,
		`{"format":3,"epoch":4,"owner":9,` + b + `}`,
		`{"format":3,"epoch":5,"fence":true,` + b + `}`,
		`{"format":3,"epoch":6,"owner":6,"fence":true,` + b + `}`,
		`{"format":3,"epoch":6,"owner":6,` + b + `,"row":{"number":1,"epoch":6}}`,
	}
	mkdir := []byte("\x07\x01d")
	good := []row{{}, {mark: mark{1, 6}}, {mark{2, 6}, mkdir}}
	expect := expectWithRows(t)
	valid := sample{}
	for i, h := range heads {
		valid[logOf(0, uint64(i+1))] = h
	}
	expect(valid, good, "")
	for _, c := range []struct {
		position      uint64
		old, by, want string
	}{
		{2, `"format":3`, `"format":2`, "has fields of format 3"},
		{2, `aaaa"`, `"`, "not 32 hexadecimal digits"},
		{2, `"fence"`, `"owner":5,"fence"`, "neither a move nor an accepted loss"},
		{4, `"epoch":3}`, `"epoch":4}`, "cannot include row 5 of epoch 4"},
		{5, `"number":5`, `"number":6`, "row 6 of epoch 3 comes after row 5"},
		{5, a + `,"row":{"number":5,"epoch":3}`, b, "neither a move nor an accepted loss"},
		{6, b, a, "row 0 of epoch 0 comes after row 5"},
		{6, b, b + `,"row":{"number":5,"epoch":3}`, "a new log id starts with row 5"},
		{6, heads[5], `{"format":2,"epoch":4,"owner":9}`, "has left its database"},
		{7, `"epoch":5,"fence":true`, `"epoch":4,"owner":9`, "a commit follows an accepted loss"},
	} {
		s := maps.Clone(valid)
		s[logOf(0, c.position)] = strings.Replace(heads[c.position-1], c.old, c.by, 1)
		expect(s, good, c.want)
	}
	for want, rows := range map[string][]row{
		"which the database does not have": good[2:],
		"the previous row is row 1":        {good[1], {mark{3, 6}, mkdir}},
		"the previous row is row 2":        {good[1], good[2], {mark: mark{3, 5}}},
		"the log ends with epoch 6":        {good[1], {mark: mark{2, 7}}},
		"is not a fence":                   {good[0], {mark{1, 6}, mkdir}},
		"unknown kind of change":           {good[1], {mark{2, 6}, []byte{99}}},
	} {
		expect(valid, rows, want)
	}
	expect(valid, nil, "which the database does not have")
	valid["b/1"] = `{"format":1,"id":1,"process":1,"beat":1,"state":"left","rows":{"` + strings.Repeat("b", 32) + `":{"0":{"number":2,"epoch":6}}}}`
	expect(valid, good, "")
	expect(valid, good[:2], "broker 1 has committed row 2 of epoch 6")
	s := grown()
	s[logOf(3, 1)] = `{"format":3,"epoch":1,"fence":true,"base":"v/1/base/2/2","modulus":4,` + a + `}`
	expect(s, good[:1], "which volume 1 never had")
}
