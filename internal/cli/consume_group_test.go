package cli

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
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

func TestIdleTimeoutOfAGroupStartsAfterTheJoin(t *testing.T) {
	t.Parallel()
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	run := func(args string) (code int, out, errs string) {
		var stdout, stderr bytes.Buffer
		env := Env{Args: strings.Fields(args + " -b " + c.ListenAddrs()[0]), Stdout: &stdout, Stderr: &stderr}
		env.Stdin = strings.NewReader("one\n")
		code = Run(t.Context(), env)
		return code, stdout.String(), stderr.String()
	}
	if code, _, errs := run("produce orders"); code != 0 {
		t.Fatalf("produce: exit code %d: %s", code, errs)
	}

	c.ControlKey(int16(kmsg.JoinGroup), func(kmsg.Request) (kmsg.Response, error, bool) {
		c.DropControl()
		c.SleepControl(func() { <-time.After(3 * time.Second) }) // as group.initial.rebalance.delay.ms does
		return nil, nil, false
	})
	if code, out, errs := run("consume orders --group g --idle-timeout 2s -n 1"); code != 0 || out != "one\n" {
		t.Errorf("after a slow join: exit code %d, output %q: %s", code, out, errs)
	}
	if code, out, errs := run("consume orders --group g --idle-timeout 1ms"); code != 0 || out != "" {
		t.Errorf("without a record: exit code %d, output %q: %s", code, out, errs)
	}

	c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.JoinGroup}, Err: kerr.CoordinatorLoadInProgress, Count: -1})
	code, _, errs := run("consume orders --group h --idle-timeout 1ms --timeout 2s")
	if code != 1 || !strings.Contains(errs, "group h: failed to join within 2s") {
		t.Errorf("without a join: exit code %d: %s", code, errs)
	}
}
