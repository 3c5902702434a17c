package cli

import (
	"bytes"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
)

// runWithInput runs a command line as admin, with the given stdin and environment.
func runWithInput(t *testing.T, c *kfake.Cluster, stdin string, environ []string, line string) (int, string) {
	t.Helper()
	var out bytes.Buffer
	args := append(strings.Fields(line), "-b", c.ListenAddrs()[0], "-X", "sasl.mechanism=SCRAM-SHA-256", "-X", "user=admin", "-X", "pass=secret")
	code := Run(t.Context(), Env{Args: args, Environ: environ, Stdin: strings.NewReader(stdin), Stdout: &out, Stderr: &out, Dial: dialOf(t)})
	return code, out.String()
}

// authenticates reports whether the user can authenticate with the password.
func authenticates(t *testing.T, c *kfake.Cluster, mechanism, user, password string) bool {
	t.Helper()
	code, _ := ottla(t, c, "topic", "list", "-X", "sasl.mechanism="+mechanism, "-X", "user="+user, "-X", "pass="+password)
	return code == exitOK
}

// TestUser checks that the latest password works with each of a user's mechanisms until the user is removed.
func TestUser(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := aclCluster(t)
		file := write(t, "password", "from, a file\r\n")
		const sha256, sha512 = "SCRAM-SHA-256", "SCRAM-SHA-512"
		for _, step := range []struct {
			line, stdin string
			environ     []string
			code        int
			want        string
			password    string // alice's password after the step; empty if authentication must fail
			mechanisms  string
		}{
			{"user add alice --iterations 4096", "p1\n", nil, exitOK, "alice\n", "p1", sha256 + " " + sha512},
			{"user add alice", "p2\n", nil, exitFailed, "ottla user password alice", "p1", sha256 + " " + sha512},
			{"user password alice --iterations 4096", "", []string{passwordVariable + "=p 3"}, exitOK, "alice\n", "p 3", sha256 + " " + sha512},
			{"user password alice --iterations 4096 --password-file " + file, "", []string{passwordVariable + "=p4"}, exitOK, "alice\n", "from, a file", sha256 + " " + sha512},
			{"user list alice", "", nil, exitOK, "alice  SCRAM-SHA-256 (4096 iterations), SCRAM-SHA-512 (4096 iterations)", "from, a file", sha256 + " " + sha512},
			{"user add User:alice --iterations 4096", "p", nil, exitOK, "warning: the prefix User: becomes part of the user name, so ACLs must repeat it; you probably want: ottla user add alice\n", "from, a file", sha256 + " " + sha512},
			{"user password bob", "p", nil, exitFailed, "no such user", "from, a file", sha256 + " " + sha512},
			{"user remove bob alice", "", nil, exitFailed, "user bob: no such user", "", ""},
			{"user add alice --mechanism scram-sha-512 --iterations 4096", "p5", nil, exitOK, "alice\n", "p5", sha512},
			{"user password alice --iterations 4096", "\ufeffp6\r\n", nil, exitOK, "alice\n", "p6", sha512},
			{"kafka-configs.sh --alter --entity-type users --entity-name alice --add-config SCRAM-SHA-256=[iterations=4096,password=a,b],SCRAM-SHA-512=[password=a,b]", "", nil, exitOK, "alice\n", "a,b", sha256 + " " + sha512},
			{"kafka-configs.sh --alter --entity-type users --entity-name User:alice --add-config SCRAM-SHA-256=[iterations=4096,password=x]", "", nil, exitOK, "warning: principal User:User:alice: the prefix User: appears twice", "a,b", sha256 + " " + sha512},
			{"kafka-configs.sh --describe --entity-type users --entity-name alice", "", nil, exitOK, "for user-principal 'alice' are SCRAM-SHA-256=iterations=4096, SCRAM-SHA-512=iterations=4096\n", "a,b", sha256 + " " + sha512},
			{"kafka-configs --describe --user alice -o json", "", nil, exitOK, `"mechanism": "SCRAM-SHA-512"`, "a,b", sha256 + " " + sha512},
			{"kafka-configs.sh --describe --entity-type=users", "", nil, exitOK, "admin", "a,b", sha256 + " " + sha512},
			{"kafka-configs.sh --alter --delete-config SCRAM-SHA-256 --entity-type users --entity-name alice", "", nil, exitOK, "alice\n", "a,b", sha512},
			{"user rm alice", "", nil, exitOK, "alice\n", "", ""},
			// kfake cannot authenticate users with the default of 16384 iterations.
			{"user add alice", "p7", nil, exitOK, "alice\n", "", ""},
			{"user list -o json alice", "", nil, exitOK, `"iterations": 16384`, "", ""},
		} {
			code, text := runWithInput(t, c, step.stdin, step.environ, step.line)
			if code != step.code || !strings.Contains(text, step.want) {
				t.Fatalf("%s: exit code %d, want %q in\n%s", step.line, code, step.want, text)
			}
			for _, m := range []string{sha256, sha512} {
				if can := strings.Contains(step.mechanisms, m); step.password != "" && authenticates(t, c, m, "alice", step.password) != can {
					t.Fatalf("%s: %s: want %v", step.line, m, can)
				}
			}
			if step.password == "" && authenticates(t, c, sha256, "alice", "from, a file") {
				t.Fatalf("%s: alice can still authenticate", step.line)
			}
		}
	})
}

// TestUserUsage checks the errors for invalid input, none of which may contain the password.
func TestUserUsage(t *testing.T) {
	c := aclCluster(t)
	const alter = "kafka-configs.sh --alter --entity-type users --entity-name alice "
	for _, step := range []struct{ line, stdin, want string }{
		{"user add alice", "", "the password is empty"},
		{"user add alice", "hunter2\nhunter2\n", "more than one line"},
		{"user add alice", strings.Repeat("hunter2", 1000), "more than 4096 bytes"},
		{"user add alice --password-file none.txt", "", "none.txt"},
		{"user add", "", "one user name"},
		{"user add alice --mechanism PLAIN", "hunter2", "allowed: SCRAM-SHA-256"},
		{"user add alice --iterations 100", "hunter2", "want 4096 to 16384"},
		{alter + "--add-config SCRAM-SHA-256=[iterations=1,password=hunter2]", "", "want 4096 to 16384"},
		{alter + "--add-config SCRAM-SHA-256=[password=hunter2[1]]", "", "drop the brackets"},
		{alter + "--add-config SCRAM-SHA-256=hunter2", "", "want [iterations=N,password=PASSWORD]"},
		{alter + "--add-config SCRAM-SHA256=[password=hunter2]", "", "only SCRAM-SHA-256 and SCRAM-SHA-512 are allowed"},
		{alter + "--add-config hunter2", "", "want KEY=VALUE"},
		{alter, "", "--add-config"},
	} {
		code, text := runWithInput(t, c, step.stdin, nil, step.line)
		if code == exitOK || !strings.Contains(text, step.want) || strings.Contains(text, "hunter2") {
			t.Errorf("%s: exit code %d, want %q in\n%s", step.line, code, step.want, text)
		}
	}
	if code, text := runAs(t, c, "guest", "user list"); code != exitFailed || !strings.Contains(text, "needs DESCRIBE on the cluster") {
		t.Errorf("exit code %d\n%s", code, text)
	}
}

// TestSuperUsers checks that `user list` marks super users if the cluster exposes super.users.
func TestSuperUsers(t *testing.T) {
	for supers, want := range map[string][2]string{
		"User:root; User:admin": {"SCRAM-SHA-256 (4096 iterations)  yes\n", `"super_user": true`},
		"User:root":             {"SCRAM-SHA-256 (4096 iterations)  no\n", `"super_user": false`},
		"":                      {"SCRAM-SHA-256 (4096 iterations)\n", `"super_user": null`},
	} {
		configs := map[string]string{}
		if supers != "" {
			configs["super.users"] = supers
		}
		c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.Superuser("SCRAM-SHA-256", "admin", "secret"), kfake.BrokerConfigs(configs))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		for i, line := range []string{"user list admin", "user list -o json"} {
			if code, text := runAs(t, c, "admin", line); code != exitOK || !strings.Contains(text, want[i]) {
				t.Errorf("%s with %q: exit code %d, want %q in\n%s", line, supers, code, want[i], text)
			}
		}
	}
}
