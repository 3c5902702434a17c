package cli

import (
	"bytes"
	"context"
	"strings"
	"syscall"
	"testing"

	"ottla/internal/base/disk"
)

type fullDiskOutput struct{}

func (fullDiskOutput) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

func TestUnwritableOutputFails(t *testing.T) {
	n, err := startBusyNode(disk.NewMem())
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"version", "--help", "topic create t -b " + n.Addr(), "produce t -o json -b " + n.Addr()} {
		var stderr bytes.Buffer
		env := Env{Args: strings.Fields(line), Stdin: strings.NewReader("a\n"), Stdout: fullDiskOutput{}, Stderr: &stderr}
		if code := Run(t.Context(), env); code != exitFailed || !strings.Contains(stderr.String(), syscall.ENOSPC.Error()) {
			t.Errorf("%s: exit code %d, %q", line, code, &stderr)
		}
	}
	if err := n.Stop(context.Background()); err != nil {
		t.Fatal(err)
	}
}
