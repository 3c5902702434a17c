package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"ottla/internal/base/disk"
)

// TestDescribeMany describes more topics than fit into one request, including an unknown one. The output must follow
// the order of the arguments.
func TestDescribeMany(t *testing.T) {
	w := &world{t: t, fs: disk.NewMem()}
	t.Cleanup(w.kill)
	w.serve(&datadriven.TestData{})
	ottla := func(format string, args ...any) string {
		return w.run(&datadriven.TestData{Cmd: "ottla", Input: fmt.Sprintf(format, args...)})
	}
	var names []string
	for i := range describeBatch + 3 {
		names = append(names, fmt.Sprintf("t%d", i))
	}
	ottla("topic create %s -p 1 -b $B", strings.Join(names, " "))
	out := ottla("topic describe %s missing %s -b $B", strings.Join(names[:2], " "), strings.Join(names[2:], " "))
	var got []string
	for line := range strings.Lines(out) {
		if name, ok := strings.CutPrefix(line, "topic "); ok {
			got = append(got, strings.Fields(name)[0])
		}
	}
	if fmt.Sprint(got) != fmt.Sprint(names) {
		t.Errorf("%d topics are described, want %d in their order", len(got), len(names))
	}
	if !strings.Contains(out, "topic missing: no such topic") {
		t.Errorf("the unknown topic is not reported")
	}
}
