package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"ottla/test/harness"
)

const adminPassword = "first-of-all"

// certificates calls harness.WriteCertificates.
func certificates(_ context.Context, dir string) error {
	return harness.WriteCertificates(dir, "client")
}

// with runs a command with a temporary Ottla broker, and passes on its exit code. The command gets these variables:
//
//	OTTLA                     the binary
//	BOOTSTRAP                 HOST:PORT of a listener without authentication
//	BOOTSTRAP_SASL_PLAINTEXT  a listener with SCRAM
//	BOOTSTRAP_SASL_SSL        a listener with SCRAM over TLS
//	BOOTSTRAP_SSL             a listener that requires a client certificate
//	SECRETS                   a directory with the files of harness.WriteCertificates, and with admin.properties for
//	                          the first user, who has all permissions
//	BROKER_LOG, BROKER_PID    the log and the process id of the broker
//
// The broker is a harness.Target, so the environment can make it one of a cluster.
func with(ctx context.Context, args []string) error {
	dashes := slices.Index(args, "--")
	if dashes < 1 || dashes == len(args)-1 {
		return errUsage
	}
	dir, err := os.MkdirTemp("", "ottla-with-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	o := harness.Options{
		Env: []string{"OTTLA_BOOTSTRAP_USER=admin:" + adminPassword},
		Settings: append([]string{
			"ssl.keystore.location=" + dir + "/broker.pem", "ssl.truststore.location=" + dir + "/ca.pem",
			"ssl.client.auth=required",
		}, args[1:dashes]...),
	}
	if o.Binary, err = filepath.Abs(args[0]); err != nil {
		return err
	}
	if err := certificates(ctx, dir); err != nil {
		return err
	}
	var plain, sasl, saslSSL, ssl string
	if err := harness.FreeAddresses(&plain, &sasl, &saslSSL, &ssl); err != nil {
		return err
	}
	o.Listeners = []string{"PLAINTEXT://" + plain, "SASL_PLAINTEXT://" + sasl, "SASL_SSL://" + saslSSL, "SSL://" + ssl}
	o.Address = plain
	o.Data = filepath.Join(dir, "broker")
	o.Log = filepath.Join(dir, "broker.log")
	target, err := harness.NewTarget(o)
	if err != nil {
		return err
	}
	starting, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := target.Start(starting); err != nil {
		return err
	}
	defer target.Kill()
	admin := "bootstrap.servers=" + saslSSL + "\n" + harness.ClientProperties(dir, "admin", adminPassword)
	if err := os.WriteFile(filepath.Join(dir, "admin.properties"), []byte(admin), 0o600); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, args[dashes+1], args[dashes+2:]...)
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	// Unlike SIGKILL, SIGTERM lets the command clean up.
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.Env = append(os.Environ(), "OTTLA="+o.Binary, "SECRETS="+dir, "BOOTSTRAP="+plain, "BOOTSTRAP_SSL="+ssl,
		"BOOTSTRAP_SASL_PLAINTEXT="+sasl, "BOOTSTRAP_SASL_SSL="+saslSSL,
		"BROKER_LOG="+target.Log, fmt.Sprint("BROKER_PID=", target.Pid()))
	err = cmd.Run()
	if ctx.Err() == nil {
		err = errors.Join(err, target.Crashed())
	}
	return err
}
