package test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"ottla/internal/base/longtest"
	"ottla/test/harness"
)

// A jobRunner stands in for a kubelet: it runs the binary with only the arguments and the variables of a stored Job.
// Paths of the pod are moved below root.
type jobRunner struct {
	site
	binary, root string
	keys         []string          // the secret of envFrom, as NAME=VALUE
	sources      map[string]string // the values of secrets, by NAME/KEY
}

func (r jobRunner) environment(t *testing.T, job object) []string {
	t.Helper()
	for path, source := range projectedFiles(job) {
		must(t, os.MkdirAll(filepath.Dir(r.root+path), 0o700))
		must(t, os.WriteFile(r.root+path, []byte(r.sources[source]), 0o600))
	}
	must(t, os.MkdirAll(r.root+"/tmp", 0o700))
	job.want(t, container+".envFrom.0.secretRef.name", "keys")
	environ := append([]string{}, r.keys...)
	for name, value := range podEnv(t, job, 0) {
		secret, isSecret := r.sources[strings.TrimPrefix(value, "postgres://")]
		switch {
		case name == "OTTLA_NODE_ID": // The pod of a Job has no index.
			value = ""
		case isSecret:
			value = secret
		case strings.HasPrefix(value, "/"):
			value = r.root + value
		}
		environ = append(environ, name+"="+value)
	}
	return environ
}

// want runs a command as a Job, and checks its exit code and a part of its output.
func (r jobRunner) want(t *testing.T, code int, text string, args ...string) {
	t.Helper()
	job := r.createJob(t, r.renderJob(t, "backup", args...))
	var stored []string
	for _, arg := range job.at(container + ".args").list() {
		stored = append(stored, strings.Replace(arg.String(), "/claim/", r.root+"/claim/", 1))
	}
	ctx, cancel := context.WithTimeout(t.Context(), commandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, r.binary, stored...)
	cmd.Env = r.environment(t, job)
	out, err := cmd.CombinedOutput()
	report := fmt.Sprintf("job %s %q: %v\n%s", job.at("metadata.name"), args, err, out)
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), text) {
		t.Fatalf("want the exit code %d and %q; got %s", code, text, report)
	}
	t.Log(report)
}

// crashBroker leaves a store whose newest commits are in the database.
func (r jobRunner) crashBroker(t *testing.T, store *harness.Store, p *harness.Postgres, topic string) {
	t.Helper()
	b, err := harness.Start(t.Context(), harness.Options{
		Binary:   r.binary,
		Data:     t.TempDir(),
		Log:      filepath.Join(r.root, "broker.log"),
		Store:    store.Location + "/a",
		Settings: []string{"store.log=" + p.URL},
	})
	must(t, err)
	defer b.Kill()
	ctx, cancel := context.WithTimeout(t.Context(), commandTimeout)
	defer cancel()
	must(t, b.Poll(ctx, func() error {
		out, err := exec.CommandContext(ctx, r.binary, "cluster", "status", "--store", b.Store).CombinedOutput()
		if err != nil || !strings.Contains(string(out), "the newest commits are in a database") {
			return fmt.Errorf("the broker does not use the database yet: %s", out)
		}
		return nil
	}))
	create := exec.CommandContext(ctx, r.binary, "topic", "create", topic)
	create.Env = []string{"RPK_BROKERS=" + b.Address}
	if out, err := create.CombinedOutput(); err != nil {
		t.Fatalf("failed to create a topic: %v\n%s", err, out)
	}
}

// testJobCommands runs the commands that need stopped brokers, on a bucket and on PostgreSQL with a private authority.
func testJobCommands(t *testing.T, s site) {
	if !longtest.Enabled() {
		t.Skip("needs LONG_TESTS=1")
	}
	r := jobRunner{site: s.in(t, "job-commands"), root: t.TempDir()}
	r.binary = filepath.Join(r.root, "ottla")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", r.binary, "ottla/cmd/ottla").CombinedOutput(); err != nil {
		t.Fatalf("failed to build the binary: %v\n%s", err, out)
	}
	store, err := harness.StartStore(t.Context(), harness.StoreOptions{Kind: "delayed", Dir: t.TempDir()})
	must(t, err)
	defer store.Kill()
	p, err := harness.StartPostgres(t.Context(), harness.PostgresOptions{Dir: t.TempDir(), TLS: true})
	must(t, err)
	defer p.Close()
	url, _, _ := strings.Cut(strings.Replace(p.URL, ":"+harness.PostgresPassword, "", 1), "?")
	r.keys = store.Env
	r.sources = map[string]string{
		"db/url":      url,
		"db/password": harness.PostgresPassword,
		"ca/ca.crt":   read(t, filepath.Join(s.home, "ca.pem")), // not the database's authority
	}
	r.deploy(t, "install", "store: "+store.Location+`/a
replicas: 0
database: {secret: db, passwordKey: password, caSecret: ca}
envFrom: [{secretRef: {name: keys}}]`)

	r.crashBroker(t, store, p, "saved")
	r.want(t, 1, "unknown authority", "cluster", "move-log", "--yes")
	r.sources["ca/ca.crt"] = read(t, filepath.Join(p.Dir, "ca.pem"))
	r.want(t, 0, "saved the rows", "cluster", "move-log", "--yes")
	r.want(t, 0, "1 topics", "cluster", "check", "--log", "")

	r.crashBroker(t, store, p, "at-risk")
	r.want(t, 2, "add --yes", "cluster", "move-log", "--accept-loss", "--log", "")
	r.want(t, 0, "now continues without the missing rows", "cluster", "move-log", "--accept-loss", "--log", "", "--yes")
	r.want(t, 0, "the store is complete for each volume", "cluster", "status")

	must(t, os.Mkdir(r.root+"/claim", 0o700))
	r.want(t, 0, "exported", "cluster", "export", "/claim/backup", "--accept-loss")
	r.want(t, 0, "imported", "cluster", "import", "/claim/backup", "--store", store.Location+"/b")
	r.want(t, 0, "0 problems", "cluster", "check", "--store", store.Location+"/b")
}
