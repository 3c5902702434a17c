package cli

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// groupCluster starts a fake cluster with two groups: "idle" has only offsets, and "busy" has a member.
func groupCluster(t *testing.T, versions *kversion.Versions) *kfake.Cluster {
	t.Helper()
	c, err := kfake.NewCluster(kfake.NumBrokers(2), kfake.SeedTopics(1, "orders"), kfake.MaxVersions(versions))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	assigned := make(chan struct{}, 10)
	member, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.ConsumerGroup("busy"), kgo.ConsumeTopics("orders"),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { assigned <- struct{}{} }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(member.Close)
	<-assigned
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: "orders", At: 0, LeaderEpoch: -1})
	if err := kadm.NewClient(member).CommitAllOffsets(t.Context(), "idle", offsets); err != nil {
		t.Fatal(err)
	}
	return c
}

func ottla(t *testing.T, c *kfake.Cluster, args ...string) (code int, text string) {
	t.Helper()
	var out bytes.Buffer
	code = Run(t.Context(), Env{Args: append(args, "-b", c.ListenAddrs()[0]), Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, Dial: dialOf(t)})
	return code, out.String()
}

// TestGroupFiltersOfOldBrokers checks that the client applies --state and --type if the broker does not support them.
func TestGroupFiltersOfOldBrokers(t *testing.T) {
	for name, versions := range map[string]*kversion.Versions{"2.4": kversion.V2_4_0(), "3.6": kversion.V3_6_0(), "4.0": kversion.V4_0_0()} {
		c := groupCluster(t, versions)
		for _, test := range []struct {
			filter     string
			idle, busy bool
		}{
			{"--state=Empty", true, false}, {"--state=stable", false, true}, {"--state=stable, Empty", true, true}, {"--type=classic", true, true},
			{"--type=consumer", false, false}, {"--type=Classic --state=Stable", false, true},
		} {
			args := append([]string{"group", "list"}, strings.Split(test.filter, " --")...)
			for i := 3; i < len(args); i++ {
				args[i] = "--" + args[i]
			}
			code, out := ottla(t, c, args...)
			if code != 0 || strings.Contains(out, "idle") != test.idle || strings.Contains(out, "busy") != test.busy {
				t.Errorf("%s: %s: exit code %d:\n%s", name, test.filter, code, out)
			}
		}
	}
}

// TestGroupsThatAreNotConsumers checks that groups which are listed, but not described, are not reported as missing.
func TestGroupsThatAreNotConsumers(t *testing.T) {
	c := groupCluster(t, kversion.Stable())
	c.ControlKey(int16(kmsg.ListGroups), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
		for _, typ := range []string{"Share", "Streams"} {
			g := kmsg.NewListGroupsResponseGroup()
			g.Group, g.GroupState, g.GroupType = "my-"+strings.ToLower(typ), "Stable", typ
			resp.Groups = append(resp.Groups, g)
		}
		return resp, nil, true
	})
	for _, typ := range []string{"share", "streams"} {
		for _, args := range [][]string{
			{"group", "describe", "my-" + typ},
			{"group", "reset-offsets", "my-" + typ, "--topic", "orders", "--to-earliest", "--execute"},
		} {
			if code, out := ottla(t, c, args...); code != 1 || !strings.Contains(out, "group my-"+typ+" is a "+typ+" group (Stable)") {
				t.Errorf("%v: exit code %d: %s", args, code, out)
			}
		}
	}
	if code, out := ottla(t, c, "group", "describe", "nobody"); code != 1 || !strings.Contains(out, "no such group") {
		t.Errorf("exit code %d: %s", code, out)
	}
	if code, out := ottla(t, c, "group", "list", "--state", "Stabel"); code != 2 || !strings.Contains(out, `"Stabel" (did you mean Stable?): allowed: Stable, Empty`) {
		t.Errorf("exit code %d: %s", code, out)
	}
}
