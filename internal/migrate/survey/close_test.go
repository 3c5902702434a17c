package survey

import (
	"errors"
	"strings"
	"testing"
)

func TestLimitCommands(t *testing.T) {
	topics := []string{"a", "b", "c", "d;e"}
	const loop = `for topic in a b c 'd;e'; do ottla kafka-configs.sh --alter --topic="$topic" --add-config max.message.bytes=78; done`
	for _, x := range []struct {
		safe      bool
		err       error
		run, says string
	}{{true, nil, loop, "10 bytes"}, {false, nil, "", "No safe command"}, {false, errors.New("down"), "", "# " + loop}} {
		lines, run := limitCommands("", topics, x.safe, x.err), ""
		for _, line := range lines {
			if !strings.HasPrefix(line, "#") {
				run += line
			}
		}
		if run != x.run || !strings.Contains(strings.Join(lines, "\n"), x.says) {
			t.Errorf("%+v: %q", x, lines)
		}
	}
}
