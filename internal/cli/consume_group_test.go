package cli

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestGroupMemberOutlivesBroker checks that a member rejoins if its connection closes during JoinGroup, as in a broker
// restart.
func TestGroupMemberOutlivesBroker(t *testing.T) {
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	lost := 0
	c.ControlKey(int16(kmsg.JoinGroup), func(kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		if lost < 2 {
			lost++
			return nil, errors.New("the broker is gone"), true
		}
		return nil, nil, false
	})
	var out, errs bytes.Buffer
	if code := Run(t.Context(), Env{Args: []string{"produce", "orders", "-b", c.ListenAddrs()[0]}, Stdin: strings.NewReader("one\ntwo\n"), Stdout: &out, Stderr: &errs}); code != 0 {
		t.Fatalf("produce: exit code %d: %s", code, &errs)
	}
	out.Reset()
	code := Run(t.Context(), Env{Args: []string{"consume", "orders", "--group", "g", "-n", "2", "-b", c.ListenAddrs()[0]}, Stdout: &out, Stderr: &errs})
	if code != 0 || out.String() != "one\ntwo\n" || lost != 2 {
		t.Errorf("exit code %d after %d lost connections: %s%s", code, lost, &out, &errs)
	}
}
