package versions

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestUpgradePageHasTheTable(t *testing.T) {
	page, err := os.ReadFile("../../../docs/operate/upgrade.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range All {
		commit := "this source"
		if r.Commit != "" {
			commit = "`" + r.Commit + "`"
		}
		row := fmt.Sprintf("\n| %s | %s | %s | %d | %s |", r.Version, commit, r.Directory, r.Version.Catalog(), cmp.Or(r.Store, "-"))
		if !strings.Contains(string(page), row) {
			t.Errorf("docs/operate/upgrade.md lacks a row that starts with:%s", row)
		}
	}
	if last := All[len(All)-1]; last.Version != Current || last.Commit != "" {
		t.Errorf("the last row is %+v, want %s without a commit", last, Current)
	}
}

func TestFeatures(t *testing.T) {
	if Current.Catalog() != CatalogMax || Current.Level() != LevelMax {
		t.Errorf("the table ends with catalog %d and level %d, want %d and %d",
			Current.Catalog(), Current.Level(), CatalogMax, LevelMax)
	}
	previous := V0_1
	for i, f := range features {
		if f.since.Before(previous) {
			t.Errorf("feature %d has version %q, but follows one of version %s", i, f.since, previous)
		}
		previous = f.since
	}
	for i, want := range []int{0, 0, 1, 2, 2, 3, 3, 3} {
		if got := All[i].Version.Level(); got != want {
			t.Errorf("version %s has level %d, want %d", All[i].Version, got, want)
		}
	}
}

func TestCommit(t *testing.T) {
	for name, want := range map[string]string{"0.1": All[0].Commit, "last": Last().Commit, "abc1234": "abc1234"} {
		if got := Commit(name); got != want {
			t.Errorf("Commit(%q) = %q, want %q", name, got, want)
		}
	}
}

func TestNeedOnlyRises(t *testing.T) {
	var o Oldest
	for _, step := range []struct{ need, want Version }{{V0_2, V0_2}, {V0_1, V0_2}, {V0_5, V0_5}, {Unknown, Unknown}, {Current, Unknown}} {
		if o.Need(step.need, string(step.need)); o != (Oldest{step.want, string(step.want)}) {
			t.Errorf("after Need(%s): got %+v, want %s with its reason", step.need, o, step.want)
		}
	}
}
