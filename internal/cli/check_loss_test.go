package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
)

// TestDamageLosesNothingSilently flips bits in the files of a killed broker. Either the check reports the damage, or a
// new broker serves every acknowledged record.
func TestDamageLosesNothingSilently(t *testing.T) {
	mem, want := disk.NewMem(), ""
	var killed *disk.Mem
	withBrokerOn(t, mem, func(run func(command, input string) string) {
		for i := range 5 {
			line := fmt.Sprintln("record", i)
			run("produce", line)
			want += line
		}
		killed = mem.KillClone()
	})
	names := append(damageable(t, killed, "data"), "data/journal-1.log")
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		b, err := disk.ReadFile(killed, name, 1<<30)
		if err != nil {
			t.Fatal(err)
		}
		for _, at := range longtest.Or([]int{60}, []int{0, 5, 8, 15, 16, 31, 39, 43, 60, 4096 + 60, len(b) - 1}) {
			at %= len(b)
			t.Run(fmt.Sprint(name, "@", at), func(t *testing.T) {
				fsys := killed.KillClone()
				f, err := fsys.OpenReadWrite(name, false)
				if err != nil {
					t.Fatal(err)
				}
				_, err = f.WriteAt([]byte{b[at] ^ 1}, int64(at))
				if err := errors.Join(err, f.Close()); err != nil {
					t.Fatal(err)
				}
				out, found := runCheck(fsys)
				if name == "data/catalog.log" && at == len(b)-1 {
					// After a kill, a corrupt last frame looks like a torn write, which the check reports as a note.
					if !strings.Contains(out, "the catalog ends in an incomplete write") {
						t.Errorf("the check does not mention the lost frame: %s", out)
					}
					return
				}
				if found != nil {
					return
				}
				withBrokerOn(t, fsys, func(run func(command, input string) string) {
					if got := run("consume", ""); got != want {
						t.Errorf("the check passed, but the topic holds %q, expected %q", got, want)
					}
				})
			})
		}
	}
}

// withBrokerOn runs a broker during the call of do, whose argument runs a command on one topic and returns its output.
func withBrokerOn(t *testing.T, fsys disk.FS, do func(run func(command, input string) string)) {
	n, err := startBusyNode(fsys)
	if err != nil {
		t.Fatal(err)
	}
	do(func(command, input string) string {
		var out, stderr bytes.Buffer
		env := Env{Args: []string{command, "t", "-b", n.Addr()}, Stdin: strings.NewReader(input), Stdout: &out, Stderr: &stderr}
		if code := Run(t.Context(), env); code != exitOK {
			t.Errorf("%s: exit code %d, %s", command, code, &stderr)
		}
		return out.String()
	})
	if err := n.Stop(context.Background()); err != nil {
		t.Error(err)
	}
}
