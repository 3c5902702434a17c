package cli

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/cli/scripts"
)

// withRecords returns a cluster whose topic t has 10 records in each of two partitions.
func withRecords(t *testing.T) *kfake.Cluster {
	t.Helper()
	c := cluster(t, kfake.SeedTopics(2, "t"))
	for _, partition := range []string{"0", "1"} {
		if code, _, errs := client(nil, strings.Repeat("x\n", 10), "produce", "t", "-p", partition, "-b", c.ListenAddrs()[0]); code != exitOK {
			t.Fatal(errs)
		}
	}
	return c
}

// exactSteps is like runSteps, but compares the whole standard output.
func exactSteps(t *testing.T, c *kfake.Cluster, steps []step) {
	t.Helper()
	for _, s := range steps {
		if code, out, errs := client(nil, "", append(splitArgs(s.line), "-b", c.ListenAddrs()[0])...); code != s.code || out != s.want {
			t.Errorf("%s: exit code %d, want %d and %q, got %q\n%s", s.line, code, s.code, s.want, out, errs)
		}
	}
}

func TestResetWithFiles(t *testing.T) {
	const script = "kafka-consumer-groups.sh --reset-offsets --export "
	file := func(text string) string { return " --from-file " + write(t, "offsets.csv", text) }
	c := withRecords(t)
	exactSteps(t, c, []step{
		{script + "--group a --execute" + file("\"t\",0,1\r\nt,0,3\n\n"), exitOK, "t,0,3\n"},
		{script + "--group a --topic t --to-current --timeout 60000", exitOK, "t,0,3\nt,1,10\n"},
		{script + "--group a --all-topics --to-offset 010", exitOK, "t,0,10\n"},
		{script + "--group a --all-topics --shift-by 9223372036854775807", exitOK, "t,0,10\n"},
		{script + "--group b,c --topic t:0 --execute" + file("a,t,0,9\n\"b,c\",t,1,99\n"), exitOK, "t,1,10\n"},
		{script + "--all-groups --all-topics --to-current", exitOK, "a,t,0,3\n\"b,c\",t,1,10\n"},
		{script + "--group a --group none" + file("a,t,0,4\n"), exitFailed, "a,t,0,4\n"},
		{script + "--group a --execute" + file("t,0,5\nt,2,5\n"), exitFailed, ""},
		{script + "--group a --group a --all-topics --shift-by 1 --execute", exitOK, "a,t,0,4\n"},
	})
	runSteps(t, c, []step{
		{script + "--group a" + file("t,0,1\nt,1,-1\n"), exitUsage, "line 2: offset"},
		{script + "--group a" + file("t,0,1\nt,1\n"), exitUsage, "line 2"},
		{script + "--group a" + file("\n"), exitUsage, "has no offsets"},
		{script + "--all-groups" + file("t,0,1\n"), exitUsage, "want GROUP,TOPIC,PARTITION,OFFSET"},
		{script + "--group a --all-topics --to-current -o json", exitUsage, "mutually exclusive"},
		{"kafka-consumer-groups.sh --delete --group a --state Empty", exitUsage, "--state requires"},
		{"group reset-offsets a --topic t --to-latest", exitOK, "read 0 records again and skip 16"},
		{"group reset-offsets a --all-topics --to-latest", exitOK, "omits 1 partition with records"},
		{"group describe a", exitOK, "total lag 6\nno committed offset on 1 partition"},
	})
	c.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{ErrorCode: kerr.UnknownServerError.Code}}}}
		return resp, nil, true
	})
	runSteps(t, c, []step{{"group describe a", exitOK, "total lag unknown"}, {"group describe a -o json", exitOK, `"total_lag": null`}})
}

func TestTopicScripts(t *testing.T) {
	const offsets = "kafka-get-offsets.sh --topic "
	c := withRecords(t)
	exactSteps(t, c, []step{
		{"topic create a.b a-b -p 1", exitOK, "a-b\na.b\n"},
		{offsets + "t", exitOK, "t:0:10\nt:1:10\n"},
		{offsets + "t --time 0", exitOK, "t:0:0\nt:1:0\n"},
		{offsets + "t --time 9999999999", exitOK, "t:0:0\nt:1:0\n"},
		{offsets + "t --time 9999999999999", exitOK, ""},
		{"topic describe t --time 9999999999", exitOK, "t:0:10\nt:1:10\n"},
		{"topic describe t --time 1969-12-31T23:59:59.999Z", exitOK, "t:0:0\nt:1:0\n"},
		{offsets + "a.b,orders", exitOK, "a-b:0:0\na.b:0:0\norders:0:0\n"},
		{"kafka-topics.sh --delete --if-exists --topic a.*", exitUsage, ""},
		{"kafka-topics.sh --alter --partitions 2 --topic a.b", exitUsage, ""},
		{"topic alter t --partitions -1", exitUsage, ""},
		{"topic --delete --topic a.b", exitOK, "a.b\n"},
		{"kafka-topics.sh --delete --topic a-b", exitOK, "a-b\n"},
	})
	runSteps(t, c, []step{{"kafka-topics.sh --describe", exitOK, "\ntopic t  id"}})
}

func TestScriptsChangeNoMoreThanKafka(t *testing.T) {
	const topics, groups = "kafka-topics.sh ", "kafka-consumer-groups.sh --group a "
	c := withRecords(t)
	runSteps(t, c, []step{
		{groups + "--reset-offsets --topic t:0 --topic t:1 --to-offset 3 --execute", exitOK, "created"},
		{groups + "--reset-offsets --topic t --to-offset 4 --to-offset=5 --execute", exitUsage, "--to-offset is specified more than once"},
		{groups + "--reset-offsets --topic t orders --to-latest --execute", exitUsage, "ignores the argument orders"},
		{groups + "--delete b", exitUsage, "ignores the argument b"},
		{groups + "--delete --offsets", exitUsage, "require --describe"},
		{topics + "--delete orders --topic t", exitUsage, "ignores the argument orders"},
		{topics + "--delete --topic t -topic=orders", exitUsage, "only one --topic"},
		{topics + `--delete --topic or\ders`, exitFailed, "matches no topic"},
		{topics + "--alter --topic t --partitions 3 --delete-config retention.ms", exitUsage, "ignores --delete-config"},
		{groups + "--describe --offsets", exitOK, "total lag 14"},
		{groups + "--delete-offsets --topic t:1 --state Empty", exitUsage, "--state requires"},
		{groups + "--delete-offsets --topic t:1", exitOK, "t,1,3"},
		{groups + "--describe", exitOK, "total lag 7"},
	})
	exactSteps(t, c, []step{{"topic delete --topic t orders", exitOK, "orders\nt\n"}})
}

func TestOffsetsFromSpreadsheets(t *testing.T) {
	c := withRecords(t)
	reset := func(text string) string {
		return "group reset-offsets a --export --from-file " + write(t, "offsets.csv", text)
	}
	for _, text := range []string{"t;0;3\r\nt;1;4\r\n", "t\t0\t3\nt\t1\t4", "t,0,3\rt,1,4\r", ",,,\n t , 0 , 3,\n  \nt,1,4,\n",
		"b;1;2,t,0,9\na,t,0,3\na,t,1,4\n"} {
		exactSteps(t, c, []step{{reset(text), exitOK, "t,0,3\nt,1,4\n"}})
	}
	runSteps(t, c, []step{{reset("t,0,3\nt,1,1,000\n"), exitUsage, "line 2: want 3 fields"}})
}

func TestExportedNameIsNoFormula(t *testing.T) {
	const exported = "'=1+1,t,0,3\n\"x;'=2\",t,0,3\n"
	const reset = "group reset-offsets =1+1 x;=2 --export "
	exactSteps(t, withRecords(t), []step{
		{reset + "--topic t:0 --to-offset 3", exitOK, exported},
		{reset + "--from-file " + write(t, "ours.csv", exported), exitOK, exported},
		{reset + "--from-file " + write(t, "kafka.csv", "=1+1,t,0,3\nx;=2,t,0,3\n"), exitOK, exported},
	})
}

func TestJavaDouble(t *testing.T) {
	for v, want := range map[float64]string{0: "0.0", 0.001: "0.001", 0.0005: "5.0E-4", 9999999: "9999999.0", 1e7: "1.0E7", 10485760: "1.048576E7"} {
		if got := javaDouble(v); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestScriptDefaults(t *testing.T) {
	for _, d := range scripts.Defaults {
		for script, want := range map[string]bool{"kafka-" + d.Script + ".sh": true, "topic": false} {
			root, args := newRoot(&Env{}), strings.Fields(d.Command)[1:]
			cmd, _, _ := root.Find(args)
			flag := cmd.Flags().Lookup(d.Flag)
			own := flag.Value.String()
			if err := scripts.Of([]string{script}).Apply(root, args); err != nil || (flag.Value.String() != own) != want {
				t.Errorf("%s: --%s is %s, %v", script, d.Flag, flag.Value, err)
			}
		}
	}
}

func TestACLScriptRemovesNoMoreThanKafka(t *testing.T) {
	c := aclCluster(t)
	for _, s := range []step{
		{"--add --allow-principal User:a --operation Read --operation All --topic y", exitOK, "READ"},
		{"--remove --force", exitUsage, "specify a resource"},
		{"--remove --force --topic y --operation Read", exitUsage, "specify a principal"},
		{"--remove --topic y", exitFailed, "needs --force"},
		{"--add --allow-principal User:a --topic y --cluster --resource-pattern-type prefixed", exitUsage, "ignores --cluster"},
		{"--add --principal User:a --operation Read --topic y", exitUsage, "requires --list"},
		{"--add --allow-principal User:a --producer --operation Delete --topic y", exitUsage, "cannot be combined"},
		{"--add --deny-principal User:a --consumer --group g --topic y", exitUsage, "cannot be combined"},
		{"--add --allow-principal User:a --idempotent", exitUsage, "requires --producer"},
		{"--list --operation Write", exitUsage, "ignores --operation"},
		{"--remove --force --allow-principal User:a --topic y", exitOK, "ALL"},
		{"--list --topic y", exitOK, "READ"},
	} {
		if code, text := runAs(t, c, "admin", "kafka-acls.sh --bootstrap-server "+c.ListenAddrs()[0]+" "+s.line); code != s.code || !strings.Contains(text, s.want) {
			t.Errorf("%s: exit code %d, want %d and %q in\n%s", s.line, code, s.code, s.want, text)
		}
	}
}
