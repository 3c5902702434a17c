// Command upgrade restarts three brokers one after the other with this version, and then again with a released one,
// under the load of streams.sh. Run it in the root of the repository, after make build:
//
//	go run ./test/cluster/upgrade [-from COMMIT] [-ottla BINARY]
package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"ottla/test/harness"
)

const stepMax = 30 * time.Second // timeout for a broker to stop or to start

func main() {
	from := flag.String("from", "23fa633", "the released `commit`")
	binary := flag.String("ottla", "bin/ottla", "the `binary` of this version")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	old, err := harness.Released(ctx, *from)
	if err != nil {
		log.Fatal(err)
	}
	dir, err := os.MkdirTemp("", "upgrade-")
	if err != nil {
		log.Fatal(err)
	}
	c := &harness.Cluster{Binary: old, Dir: dir, Store: filepath.Join(dir, "store")}
	if err := errors.Join(run(ctx, c, map[string]string{"roll old": old, "roll new": *binary}), c.Close()); err != nil {
		log.Fatalf("%v\nkept: %s", err, dir)
	}
	_ = os.RemoveAll(dir) // A failed cleanup does not fail the test.
}

// run starts the cluster and the load script. binaries maps each line with which the script requests a rolling restart
// to the binary to use.
func run(ctx context.Context, c *harness.Cluster, binaries map[string]string) error {
	starting, cancel := context.WithTimeout(ctx, 3*stepMax)
	defer cancel()
	for range 3 {
		if _, err := c.Add(starting); err != nil {
			return err
		}
	}
	ctx, cancel = context.WithCancel(ctx)
	defer cancel()
	load := exec.CommandContext(ctx, "test/cluster/upgrade/streams.sh")
	load.Env, load.Stderr = append(os.Environ(), "BOOTSTRAP="+strings.Join(c.Addresses(), ",")), os.Stderr
	// Unlike SIGKILL, SIGTERM lets the script clean up.
	load.Cancel = func() error { return load.Process.Signal(syscall.SIGTERM) }
	in, err := load.StdinPipe()
	out, outErr := load.StdoutPipe()
	if err := errors.Join(err, outErr, load.Start()); err != nil {
		return err
	}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		fmt.Println(lines.Text())
		if binary, found := binaries[lines.Text()]; found {
			if c.Binary = binary; err == nil {
				err = roll(ctx, c)
			}
			if err != nil {
				cancel()
				continue
			}
			fmt.Fprintln(in)
		}
	}
	return errors.Join(err, load.Wait())
}

// roll restarts the brokers one by one, so that at least one takeover happens while both versions are running.
func roll(ctx context.Context, c *harness.Cluster) error {
	for i := range c.Brokers {
		ctx, cancel := context.WithTimeout(ctx, 2*stepMax)
		defer cancel()
		if err := errors.Join(c.Brokers[i].Stop(ctx), c.Relaunch(i)); err != nil {
			return err
		}
		if _, err := c.Brokers[i].Await(ctx, "msg=ready", "stands by"); err != nil {
			return err
		}
		<-time.After(2 * time.Second) // Let the clients run against the current mix of broker versions.
		status, err := exec.CommandContext(ctx, c.Binary, "cluster", "status", "--store", c.Store).CombinedOutput()
		if err != nil {
			return fmt.Errorf("ottla cluster status: %w\n%s", err, status)
		}
		fmt.Printf("%s runs %s; %s\n", c.Brokers[i].Address, c.Binary, regexp.MustCompile(`.* serves`).Find(status))
	}
	return nil
}
