// Package test installs the chart and applies the manifests on a real API server, which starts no pods. Run it with
// run.sh, which provides the programs. Without them, the tests are skipped.
package test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"ottla/test/harness"
)

const (
	chart          = "../helm/ottla"
	commandTimeout = 3 * time.Minute
)

// A site runs helm and kubectl with a home directory of its own, so that they never see the user's clusters.
type site struct {
	home, namespace string
}

func program(name string) string { return filepath.Join(os.Getenv("KUBERNETES_BIN"), name) }

func newSite(t *testing.T) site {
	t.Helper()
	if os.Getenv("KUBERNETES_BIN") == "" {
		t.Skip("needs Helm and an API server: run deploy/test/run.sh")
	}
	return site{home: t.TempDir(), namespace: "streams"}
}

// try runs a command line. Its error includes the standard error. A warning of the API server is an error too, because
// that is how it reports a workload whose pods the restricted policy would reject.
func (s site) try(stdin, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, program(name), append([]string{"--namespace", s.namespace}, args...)...)
	cmd.Env = []string{"HOME=" + s.home, "KUBECONFIG=" + filepath.Join(s.home, "kubeconfig"), "GOGC=400"}
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err == nil && strings.Contains(stderr.String(), "Warning") {
		err = errors.New("the API server warns")
	}
	if err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, &stderr)
	}
	return string(out), nil
}

func (s site) run(t *testing.T, stdin, name string, args ...string) string {
	t.Helper()
	out, err := s.try(stdin, name, args...)
	must(t, err)
	return out
}

// helm runs install, upgrade or template for the release "ottla".
func (s site) helm(verb, values string, args ...string) (string, error) {
	return s.try(values, "helm", append([]string{verb, "ottla", chart, "--values", "-"}, args...)...)
}

// get returns objects of the namespace by KIND/NAME.
func (s site) get(t *testing.T, kinds string) map[string]object {
	t.Helper()
	return parse(t, s.run(t, "", "kubectl", "get", kinds, "-o", "yaml"))
}

// in creates a namespace under the restricted pod policy.
func (s site) in(t *testing.T, namespace string) site {
	t.Helper()
	s.namespace = namespace
	s.run(t, `apiVersion: v1
kind: Namespace
metadata:
  name: `+namespace+`
  labels: {pod-security.kubernetes.io/enforce: restricted, pod-security.kubernetes.io/warn: restricted}
`, "kubectl", "create", "--validate=false", "-f", "-")
	return s
}

// startServer starts etcd and an API server on loopback, and stops them at the end of the test.
func startServer(t *testing.T) site {
	s := newSite(t)
	var etcd, peer, api string
	must(t, harness.FreeAddresses(&etcd, &peer, &api))
	must(t, harness.WriteCertificates(s.home, "unused"))
	file := func(name string) string { return filepath.Join(s.home, name) }
	start := func(name string, args ...string) *harness.Process {
		cmd := exec.Command(program(name), args...)
		cmd.Env = []string{"GOGC=200"}
		p, err := harness.StartProcess(cmd, file(name+".log"))
		must(t, err)
		t.Cleanup(p.Kill)
		return p
	}
	token := rand.Text()
	must(t, os.WriteFile(file("tokens"), []byte(token+",admin,admin,system:masters\n"), 0o600))
	must(t, os.WriteFile(file("kubeconfig"), fmt.Appendf(nil, `apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
clusters: [{name: test, cluster: {server: "https://%s", certificate-authority: ca.pem}}]
users: [{name: test, user: {token: %q}}]
`, api, token), 0o600))
	_, port, err := net.SplitHostPort(api)
	must(t, err)
	start("etcd", "--data-dir", file("etcd"), "--listen-client-urls", "http://"+etcd, "--advertise-client-urls", "http://"+etcd,
		"--listen-peer-urls", "http://"+peer, "--initial-advertise-peer-urls", "http://"+peer, "--initial-cluster", "default=http://"+peer)
	server := start("kube-apiserver", "--etcd-servers", "http://"+etcd, "--bind-address", "127.0.0.1", "--secure-port", port,
		"--advertise-address", "127.0.0.1", "--endpoint-reconciler-type", "none", "--service-cluster-ip-range", "10.96.0.0/16",
		"--tls-cert-file", file("broker.crt"), "--tls-private-key-file", file("broker.key"), "--token-auth-file", file("tokens"),
		"--service-account-issuer", "https://"+api, "--service-account-key-file", file("client.crt"),
		"--service-account-signing-key-file", file("client.key"), "--watch-cache=false", "--enable-priority-and-fairness=false")
	ctx, cancel := context.WithTimeout(t.Context(), commandTimeout)
	defer cancel()
	_, err = server.Await(ctx, "Serving securely")
	must(t, err)
	must(t, server.Poll(ctx, func() error {
		_, err := s.try("", "kubectl", "get", "--raw", "/readyz")
		return err
	}))
	return s
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, reason string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), reason) {
		t.Errorf("got %v, want an error with %q", err, reason)
	}
}

// An object is a part of a YAML document.
type object struct{ value any }

// at follows a path of keys and indexes, separated by dots.
func (o object) at(path string) object {
	for key := range strings.SplitSeq(path, ".") {
		fields, _ := o.value.(map[string]any)
		if i, err := strconv.Atoi(key); err == nil && i < len(o.list()) {
			o = o.list()[i]
		} else {
			o = object{fields[key]}
		}
	}
	return o
}

func (o object) list() (out []object) {
	items, _ := o.value.([]any)
	for _, item := range items {
		out = append(out, object{item})
	}
	return out
}

// String returns "" for a missing value. Maps are printed in the order of their keys.
func (o object) String() string {
	if o.value == nil {
		return ""
	}
	return fmt.Sprint(o.value)
}

func (o object) want(t *testing.T, path, want string) {
	t.Helper()
	if got := o.at(path).String(); got != want {
		t.Errorf("%s %s: %s is %q, want %q", o.at("kind"), o.at("metadata.name"), path, got, want)
	}
}

// parse returns the objects of documents and lists by KIND/NAME.
func parse(t *testing.T, text string) map[string]object {
	t.Helper()
	out := map[string]object{}
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		var document object
		err := decoder.Decode(&document.value)
		if errors.Is(err, io.EOF) {
			return out
		}
		must(t, err)
		for _, o := range append(document.at("items").list(), document) {
			if name := o.at("metadata.name").String(); name != "" {
				out[o.at("kind").String()+"/"+name] = o
			}
		}
	}
}

// TestServer shares one API server, because its start takes more time than the checks.
func TestServer(t *testing.T) {
	s := startServer(t)
	t.Run("disk", func(t *testing.T) { testDisk(t, s.in(t, "disk")) })
	t.Run("cluster", func(t *testing.T) { testCluster(t, s.in(t, "streams")) })
	t.Run("manifests", func(t *testing.T) { testManifests(t, s.in(t, "manifests")) })
	t.Run("own objects", func(t *testing.T) { testOwnObjects(t, s.in(t, "own-objects")) })
	t.Run("eviction", func(t *testing.T) { testEviction(t, s.in(t, "eviction")) })
	t.Run("without lookup", func(t *testing.T) { testWithoutLookup(t, s.in(t, "without-lookup")) })
	t.Run("store change", func(t *testing.T) { testStoreChange(t, s.in(t, "store-change")) })
	t.Run("job", func(t *testing.T) { testJob(t, s.in(t, "job")) })
	t.Run("job commands", func(t *testing.T) { testJobCommands(t, s) })
	t.Run("from the last release", func(t *testing.T) { testFromRelease(t, s) })
	t.Run("upgrades", func(t *testing.T) { testUpgrades(t, s) })
	t.Run("database change", func(t *testing.T) { testDatabaseChange(t, s) })
	t.Run("old-disk", func(t *testing.T) { testOldDisk(t, s) })
	t.Run("values", func(t *testing.T) { testValues(t, s) })
}
