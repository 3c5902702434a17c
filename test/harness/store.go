package harness

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"ottla/test/cluster/delayed"
)

const versitygwVersion = "v1.8.0"

// StoreOptions describe the store of a cluster.
type StoreOptions struct {
	Kind   string         // dir for a directory, s3 for versitygw, or delayed for the server of package delayed
	Dir    string         // holds the objects, and the log of versitygw
	Delays delayed.Delays // used only if Kind is "delayed"
}

// Store is a directory, or a bucket of an S3 server on loopback.
type Store struct {
	StoreOptions
	Location string          // the value for --store
	Env      []string        // environment variables, as NAME=VALUE, that make an S3 client contact only this server
	Delayed  *delayed.Server // nil unless Kind is "delayed"

	address   *net.TCPAddr
	versitygw *Process
}

// StartStore starts a store, which the caller must kill. For an S3 server, it replaces all settings of AWS and Ottla in
// the environment of this process, so that this process and its children can reach no real bucket.
func StartStore(ctx context.Context, o StoreOptions) (s *Store, err error) {
	if o.Dir, err = filepath.Abs(o.Dir); err != nil {
		return nil, err
	}
	s = &Store{StoreOptions: o, Location: filepath.Join(o.Dir, "data", delayed.Bucket)}
	if o.Kind != "dir" && o.Kind != "s3" && o.Kind != "delayed" {
		return nil, fmt.Errorf("a store is dir, s3 or delayed, not %q", o.Kind)
	}
	if err := os.MkdirAll(s.Location, 0o755); err != nil || o.Kind == "dir" {
		return s, err
	}
	if s.address, err = FreeAddress(); err != nil {
		return nil, err
	}
	s.Location, s.Env = "s3://"+delayed.Bucket, delayed.Env("http://"+s.address.String())
	if err := setEnv(s.Env); err != nil {
		return nil, err
	}
	return s, s.Restart(ctx)
}

// Kill stops the S3 server without waiting for its requests. It may be called more than once.
func (s *Store) Kill() {
	if s.Delayed != nil {
		_ = s.Delayed.Close() // Close fails only if the listener is already closed.
	}
	if s.versitygw != nil {
		s.versitygw.Kill()
	}
}

// Restart kills the S3 server if it still runs, and starts it with the same address and objects.
func (s *Store) Restart(ctx context.Context) (err error) {
	s.Kill()
	switch data := filepath.Join(s.Dir, "data"); s.Kind {
	case "delayed":
		s.Delayed, err = delayed.Start(filepath.Join(data, delayed.Bucket), s.address.Port, s.Delays)
	case "s3":
		err = s.startVersitygw(ctx, data)
	}
	return err
}

func (s *Store) startVersitygw(ctx context.Context, data string) error {
	binary, err := installVersitygw(ctx)
	if err != nil {
		return err
	}
	// Never add --nometa, which makes the server ignore If-None-Match.
	cmd := exec.Command(binary, "--port", s.address.String(), "--access", delayed.AccessKey, "--secret", delayed.SecretKey,
		"--keep-alive", "--quiet", "posix", data)
	cmd.Env = []string{} // Pass no environment, because versitygw reads many variables as settings.
	if s.versitygw, err = StartProcess(cmd, filepath.Join(s.Dir, "versitygw.log")); err != nil {
		return err
	}
	err = s.versitygw.Poll(ctx, func() error {
		c, err := net.DialTCP("tcp", nil, s.address)
		if err != nil {
			return err
		}
		return c.Close()
	})
	if err != nil {
		s.Kill()
	}
	return err
}

// installVersitygw returns the path of versitygw, an S3 server. The binary is built on first use, and kept in the
// user's cache directory.
func installVersitygw(ctx context.Context) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	binary := filepath.Join(cache, "ottla", "versitygw-"+versitygwVersion, "versitygw")
	if _, err := os.Stat(binary); err == nil {
		return binary, nil
	}
	cmd := exec.CommandContext(ctx, "go", "install", "github.com/versity/versitygw/cmd/versitygw@"+versitygwVersion)
	cmd.Env = append(os.Environ(), "GOBIN="+filepath.Dir(binary))
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("failed to install versitygw: %w\n%s", err, out)
	}
	return binary, nil
}

// setEnv removes all AWS_* and OTTLA_* variables from the environment of this process, and then sets those in env.
func setEnv(env []string) (err error) {
	for _, variable := range os.Environ() {
		if key, _, _ := strings.Cut(variable, "="); strings.HasPrefix(key, "AWS_") || strings.HasPrefix(key, "OTTLA_") {
			err = errors.Join(err, os.Unsetenv(key))
		}
	}
	for _, variable := range env {
		key, value, _ := strings.Cut(variable, "=")
		err = errors.Join(err, os.Setenv(key, value))
	}
	return err
}
