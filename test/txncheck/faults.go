package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// startMax is long for a broker on a busy machine.
const startMax = 5 * time.Minute

// withoutDataEnv asks the command that starts one of several brokers to remove its local data before.
const withoutDataEnv = "TXNCHECK_WITHOUT_DATA"

// killRepeatedly disturbs the brokers at random times, until they have run for as long as the load is to last or ctx is done. It returns when one answers.
func (l *load) killRepeatedly(ctx context.Context, random *rand.Rand) (err error) {
	left, next := l.duration, l.killAndStart
	if len(l.brokers) > 1 {
		c := &cluster{load: l, random: random, outages: map[string][]time.Duration{}}
		defer c.summarize()
		next = c.disturb
	}
	for {
		life := l.killEvery/2 + time.Duration(random.Int64N(int64(l.killEvery)))
		wait(ctx, min(life, left))
		if left -= life; left <= 0 || ctx.Err() != nil {
			return nil
		}
		if err := next(); err != nil {
			return err
		}
	}
}

// killAndStart is what befalls a single broker.
func (l *load) killAndStart() error {
	if err := l.kill(0); err != nil {
		return err
	}
	if err := l.start(0, false); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), startMax)
	defer cancel()
	return awaitBroker(ctx, l.admin)
}

// signal sends a signal to a broker.
func (l *load) signal(broker int, s syscall.Signal) error {
	b, err := os.ReadFile(l.pidFiles[broker])
	if err != nil {
		return err
	}
	pid, err := strconv.Atoi(string(bytes.TrimSpace(b)))
	if err != nil || pid <= 1 {
		return fmt.Errorf("%s holds no process id: %.20q", l.pidFiles[broker], b)
	}
	if err := syscall.Kill(pid, s); err != nil {
		return fmt.Errorf("signal %d to the broker at %s, process %d: %w", s, l.brokers[broker], pid, err)
	}
	return nil
}

// kill kills brokers together, and returns when nobody listens there any more.
func (l *load) kill(brokers ...int) (err error) {
	for _, b := range brokers {
		l.kills++
		err = errors.Join(err, l.signal(b, syscall.SIGKILL))
	}
	for _, b := range brokers {
		err = errors.Join(err, l.awaitEnd(b))
	}
	return err
}

// awaitEnd returns when nobody listens at the address of a broker any more.
func (l *load) awaitEnd(broker int) error {
	ctx, cancel := context.WithTimeout(context.Background(), startMax)
	defer cancel()
	for ctx.Err() == nil {
		c, err := dial(ctx, "tcp", l.brokers[broker])
		if err != nil {
			return nil
		}
		c.Close()
		wait(ctx, 10*time.Millisecond)
	}
	return fmt.Errorf("the broker was to end, and %s is still served", l.brokers[broker])
}

// start starts a broker, which is not stopped with the load: what comes after needs it.
func (l *load) start(broker int, withoutData bool) error {
	var env []string
	if withoutData {
		env = []string{withoutDataEnv + "=1"}
	}
	if err := shell(l.starts[broker], env...); err != nil {
		return fmt.Errorf("start the broker at %s: %w", l.brokers[broker], err)
	}
	return nil
}

// shell runs a command that leaves a server behind, with more variables in its environment.
func shell(command string, env ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), startMax)
	defer cancel()
	c := exec.CommandContext(ctx, "/bin/sh", "-c", command)
	c.Stdout, c.Stderr = os.Stderr, os.Stderr // files, not pipes: a server that keeps them open does not hold up Run
	c.Env = append(os.Environ(), env...)
	return c.Run()
}

func awaitBroker(ctx context.Context, client *kgo.Client) error {
	for {
		err := client.Ping(ctx)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("the broker does not answer: %w", err)
		}
		wait(ctx, 50*time.Millisecond)
	}
}
