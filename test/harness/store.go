package harness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"ottla/test/cluster/delayed"
	"ottla/test/cluster/flaky"
)

const versitygwVersion = "v1.12.0"

// StoreOptions describe the store of a cluster.
type StoreOptions struct {
	// Kind is dir for a directory, s3 for versitygw, delayed for the server of package delayed, gcs for
	// fake-gcs-server, or azure for Azurite.
	Kind   string
	Dir    string         // holds the log of the server, and the objects unless Kind is "azure"
	Delays delayed.Delays // used only if Kind is "delayed"
	Faults flaky.Rates    // used only if Kind is "gcs" or "azure"
}

// Store is a directory, or a bucket of a server on loopback.
type Store struct {
	StoreOptions
	Location string          // the value for --store
	Env      []string        // environment variables, as NAME=VALUE, that make a client contact only this server
	Delayed  *delayed.Server // nil unless Kind is "delayed"
	Proxy    *flaky.Proxy    // nil unless Kind is "gcs" or "azure"
	Service  flaky.Service   // nil unless Kind is "gcs" or "azure"

	address             *net.TCPAddr
	versitygw, emulator *Process
	closeProxy          func()
}

// StartStore starts a store, which the caller must kill. For a server, it replaces all settings of the clouds and of
// Ottla in the environment of this process, so that this process and its children can reach no real bucket.
func StartStore(ctx context.Context, o StoreOptions) (s *Store, err error) {
	if o.Dir, err = filepath.Abs(o.Dir); err != nil {
		return nil, err
	}
	s = &Store{StoreOptions: o, Location: filepath.Join(o.Dir, "data", delayed.Bucket)}
	e, emulated := emulators[o.Kind]
	if o.Kind != "dir" && o.Kind != "s3" && o.Kind != "delayed" && !emulated {
		return nil, fmt.Errorf("a store is dir, s3, delayed, gcs or azure, not %q", o.Kind)
	}
	if err := os.MkdirAll(s.Location, 0o755); err != nil || o.Kind == "dir" {
		return s, err
	}
	if s.address, err = FreeAddress(); err != nil {
		return nil, err
	}
	s.Location, s.Env = cmp.Or(e.location, "s3://"+delayed.Bucket), s.EnvThrough(s.Address())
	if err = setEnv(s.Env); err == nil && emulated {
		err = s.startEmulator(ctx, e)
	}
	if err == nil {
		err = s.Restart(ctx)
	}
	if err != nil {
		s.Kill()
	}
	return s, err
}

// Address returns HOST:PORT of the server. A directory has none.
func (s *Store) Address() string { return s.address.String() }

// EnvThrough is like Env, for a client that reaches the server through a proxy at address.
func (s *Store) EnvThrough(address string) []string {
	if e, emulated := emulators[s.Kind]; emulated {
		return append(e.env(address), "AWS_EC2_METADATA_DISABLED=true")
	}
	return delayed.Env("http://" + address)
}

// Kill stops the server for good, without waiting for its requests. It may be called more than once.
func (s *Store) Kill() {
	s.Interrupt()
	if s.emulator != nil {
		s.emulator.Kill()
		s.Proxy.Close()
	}
}

// Interrupt kills the server until Restart is called. Azurite would lose its objects, so of an emulator only the proxy
// is closed.
func (s *Store) Interrupt() {
	if s.Delayed != nil {
		_ = s.Delayed.Close() // Close fails only if the listener is already closed.
	}
	if s.versitygw != nil {
		s.versitygw.Kill()
	}
	if s.closeProxy != nil {
		s.closeProxy()
	}
}

// Restart interrupts the server if it still runs, and starts it with the same address and objects.
func (s *Store) Restart(ctx context.Context) (err error) {
	s.Interrupt()
	data := filepath.Join(s.Dir, "data")
	switch s.Kind {
	case "delayed":
		s.Delayed, err = delayed.Start(filepath.Join(data, delayed.Bucket), s.address.Port, s.Delays)
	case "s3":
		err = s.startVersitygw(ctx, data)
	case "gcs", "azure":
		err = s.serveProxy()
	}
	return err
}

func (s *Store) startVersitygw(ctx context.Context, data string) error {
	binary, err := goInstall(ctx, "github.com/versity/versitygw/cmd/versitygw", versitygwVersion)
	if err != nil {
		return err
	}
	// Never add --nometa, which makes the server ignore If-None-Match.
	cmd := exec.Command(binary, "--port", s.address.String(),
		"--access", delayed.AccessKey, "--secret", delayed.SecretKey, "--keep-alive", "--quiet", "posix", data)
	cmd.Env = []string{} // Pass no environment, because versitygw reads many variables as settings.
	if s.versitygw, err = StartProcess(cmd, filepath.Join(s.Dir, "versitygw.log")); err != nil {
		return err
	}
	if err = s.versitygw.Poll(ctx, func() error { return tryConnect(s.address) }); err != nil {
		s.Kill()
	}
	return err
}

func tryConnect(address *net.TCPAddr) error {
	c, err := net.DialTCP("tcp", nil, address)
	if err != nil {
		return err
	}
	return c.Close()
}

// install returns the path of a file in a directory of the user's cache. If the file is missing, it first runs the
// command that installs it in that directory.
func install(name, file string, command func(dir string) *exec.Cmd) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, "ottla", name)
	file = filepath.Join(dir, file)
	if _, err := os.Stat(file); err == nil {
		return file, nil
	}
	if out, err := command(dir).CombinedOutput(); err != nil {
		return "", fmt.Errorf("failed to install %s: %w\n%s", name, err, out)
	}
	return file, nil
}

// goInstall returns the path of a Go program, which is built on first use.
func goInstall(ctx context.Context, pkg, version string) (string, error) {
	return install(path.Base(pkg)+"-"+version, path.Base(pkg), func(dir string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, "go", "install", pkg+"@"+version)
		cmd.Env = append(os.Environ(), "GOBIN="+dir)
		return cmd
	})
}

// settingPrefixes start the names of the variables that configure Ottla, or a cloud's endpoints and credentials.
var settingPrefixes = []string{
	"OTTLA_", "AWS_", "GOOGLE_", "GCE_", "GCLOUD_", "CLOUDSDK_", "STORAGE_EMULATOR_", "AZURE_", "IDENTITY_",
	"IMDS_", "MSI_",
}

// setEnv removes the variables of settingPrefixes from the environment of this process, and then sets those in env.
func setEnv(env []string) (err error) {
	for _, variable := range os.Environ() {
		key, _, _ := strings.Cut(variable, "=")
		if slices.ContainsFunc(settingPrefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) }) {
			err = errors.Join(err, os.Unsetenv(key))
		}
	}
	for _, variable := range env {
		key, value, _ := strings.Cut(variable, "=")
		err = errors.Join(err, os.Setenv(key, value))
	}
	return err
}
