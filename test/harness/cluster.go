package harness

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
)

// Cluster is a number of brokers on one store. The caller must close it. It is not safe for concurrent use.
type Cluster struct {
	Binary  string   // the path of ottla; changing it affects only brokers that start later
	Dir     string   // holds each broker's log file, and the brokers' data directories below local/
	Store   string   // the value for --store; if it is empty, the cluster can have only one broker
	Env     []string // like Options.Env, for the brokers that are added later
	Brokers []*Broker

	crashes []error
}

// Add starts one more broker, and returns when it serves or stands by.
func (c *Cluster) Add(ctx context.Context, settings ...string) (*Broker, error) {
	return c.AddWith(ctx, Options{Settings: settings})
}

// AddWith is like Add, with more options. The cluster sets Binary, Store, Data and Log.
func (c *Cluster) AddWith(ctx context.Context, o Options) (*Broker, error) {
	name := fmt.Sprint("broker", len(c.Brokers)+1)
	o.Binary = c.Binary
	o.Store = c.Store
	o.Env = slices.Concat(c.Env, o.Env)
	o.Data = filepath.Join(c.Dir, "local", name)
	o.Log = filepath.Join(c.Dir, name+".log")
	b, err := Start(ctx, o)
	if err == nil {
		c.Brokers = append(c.Brokers, b)
	}
	return b, err
}

// Addresses returns the addresses of the brokers that were not stopped or killed.
func (c *Cluster) Addresses() (addresses []string) {
	for _, b := range c.Brokers {
		if !b.Stopped() {
			addresses = append(addresses, b.Address)
		}
	}
	return addresses
}

// Relaunch kills broker i if it still runs, and replaces it by one with the same address and data. It does not wait for
// the new broker, so that several relaunched brokers can race to become the one that serves.
func (c *Cluster) Relaunch(i int) error {
	c.kill(c.Brokers[i])
	o := c.Brokers[i].Options
	o.Binary = c.Binary
	b, err := Launch(o)
	if err == nil {
		c.Brokers[i] = b
	}
	return err
}

// Close kills all brokers. It fails if any broker, including a replaced one, exited unexpectedly or with an error.
func (c *Cluster) Close() error {
	for _, b := range c.Brokers {
		c.kill(b)
	}
	return errors.Join(c.crashes...)
}

func (c *Cluster) kill(b *Broker) {
	expected := b.Alive() || b.Stopped()
	b.Kill()
	exit, failed := errors.AsType[*exec.ExitError](b.Wait())
	if !expected || (failed && exit.Sys().(syscall.WaitStatus).Signal() != syscall.SIGKILL) {
		c.crashes = append(c.crashes, b.Failure("has exited by itself", b.Wait()))
	}
}
