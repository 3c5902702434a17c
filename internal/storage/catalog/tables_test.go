package catalog

import (
	"errors"
	"maps"
	"strconv"
	"strings"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
)

func mustOpenTest(t *testing.T, fsys disk.FS) *Catalog {
	t.Helper()
	c, err := openTest(fsys)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// TestTables checks that table updates survive a compaction and a restart, and that the number of entries is limited.
func TestTables(t *testing.T) {
	fsys := disk.NewMem()
	c := mustOpenTest(t, fsys)
	want := map[string]string{}
	var entries []Entry
	for i := range 3 * settingsMax {
		k := "acl-" + strconv.Itoa(i)
		entries = append(entries, Entry{Key: k, Value: strconv.Itoa(i)})
		want[k] = strconv.Itoa(i)
	}
	set := func(table Table, entries ...Entry) {
		t.Helper()
		if err := c.SetEntries(table, entries); err != nil {
			t.Fatal(err)
		}
	}
	set(TableACLs, entries...)
	set(TableACLs, Entry{Key: "acl-7", Removed: true}, Entry{Key: "acl-8", Value: "new"}, Entry{Key: "none", Removed: true})
	delete(want, "acl-7")
	want["acl-8"] = "new"
	set(TableUsers, Entry{Key: "alice", Value: "secret"})
	for range 2 {
		if got := c.Entries(TableACLs); !maps.Equal(got, want) {
			t.Fatalf("%d entries, want %d", len(got), len(want))
		}
		if got := c.Entries(TableUsers); !maps.Equal(got, map[string]string{"alice": "secret"}) {
			t.Fatalf("users %v", got)
		}
		if err := errors.Join(c.Compact(), c.Close()); err != nil {
			t.Fatal(err)
		}
		c = mustOpenTest(t, fsys)
	}
	many := make([]Entry, TableEntriesMax)
	for i := range many {
		many[i].Key = strconv.Itoa(i)
	}
	if err := c.SetEntries(TableACLs, many); !errors.Is(err, ErrPolicyViolation) {
		t.Fatalf("too many entries: %v", err)
	}
	if got := c.Entries(TableACLs); !maps.Equal(got, want) {
		t.Fatalf("a refused change left %d entries, want %d", len(got), len(want))
	}
}

// TestLongEntries checks that entries of the maximum length survive a compaction, and that their total size is limited.
func TestLongEntries(t *testing.T) {
	longtest.Slow(t)
	fsys := disk.NewMem()
	c := mustOpenTest(t, fsys)
	long := strings.Repeat("x", stringBytesMax-8)
	entry := func(i int) []Entry { return []Entry{{Key: long + strconv.Itoa(i), Value: long}} }
	made := 0
	for ; ; made++ {
		if err := c.SetEntries(TableUsers, entry(made)); errors.Is(err, ErrPolicyViolation) {
			break
		} else if err != nil || made*2*len(long) > TableBytesMax {
			t.Fatalf("%d entries: %v", made, err)
		}
	}
	if err := errors.Join(c.Compact(), c.Close()); err != nil {
		t.Fatal(err)
	}
	c = mustOpenTest(t, fsys)
	if got := len(c.Entries(TableUsers)); got != made || made < 500 {
		t.Fatalf("%d entries, want %d", got, made)
	}
	gone := entry(0)
	gone[0].Removed = true
	for range 2 { // the second time there is nothing to remove
		if err := c.SetEntries(TableUsers, gone); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.SetEntries(TableUsers, entry(made)); err != nil {
		t.Errorf("adding an entry after a removal: %v", err)
	}
	if err := c.SetEntries(TableUsers, entry(made+1)); !errors.Is(err, ErrPolicyViolation) {
		t.Errorf("one too many: %v", err)
	}
	var all []Entry
	for i := range made {
		all = append(all, Entry{Key: entry(i)[0].Key, Removed: true})
	}
	if err := c.SetEntries(TableUsers, all); !errors.Is(err, ErrPolicyViolation) || c.committer.write.reload {
		t.Errorf("oversized call: %v; failed the whole commit: %v", err, c.committer.write.reload)
	}
}
