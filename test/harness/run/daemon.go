package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"ottla/test/harness"
)

// A daemon is a broker that outlives the command that started it. Its parent is the keeper, a supervising process of
// this program that runs until the "stop" or "kill" command. The daemon's directory contains these files for scripts:
//
//	address     HOST:PORT of the plaintext listener; it never changes
//	pid         the process id of the broker, until stop or kill
//	data        the data directory
//	stdout.log  the broker's output, across restarts
type daemon struct {
	Ottla *harness.Options
	Kafka *harness.Kafka
}

const (
	daemonFile = "daemon.json"
	keeperFile = "keeper" // holds the pid of the broker's supervising process, which keeps the file locked
	stopMax    = 30 * time.Second
)

// startOttla starts Ottla as a daemon.
func startOttla(ctx context.Context, args []string) error {
	if len(args) < 2 {
		return errUsage
	}
	binary, err1 := filepath.Abs(args[0])
	dir, err2 := filepath.Abs(args[1])
	o := harness.Options{Binary: binary, Settings: args[2:]}
	o.Data = filepath.Join(dir, "data")
	o.Log = filepath.Join(dir, "stdout.log")
	if err := errors.Join(err1, err2, os.MkdirAll(dir, 0o755), harness.FreeAddresses(&o.Address)); err != nil {
		return err
	}
	return daemon{Ottla: &o}.start(ctx, dir, o.Address)
}

// startKafka starts Apache Kafka as a daemon, with harness.KafkaSmall and a heap such as 256m. It reuses the addresses
// and data of an earlier Kafka in DIR. The environment variables LISTENERS and SCRAM_USERS set Listeners and Users of
// harness.KafkaOptions, as space-separated lists. With JOIN, the directory of a broker 1, it becomes broker $BROKER_ID
// of that cluster.
func startKafka(ctx context.Context, args []string) error {
	if len(args) < 3 {
		return errUsage
	}
	o := harness.KafkaOptions{
		Version:   args[0],
		Dir:       args[1],
		JVM:       []string{"-Xmx" + args[2]},
		Settings:  slices.Concat(harness.KafkaSmall, args[3:]),
		Listeners: strings.Fields(os.Getenv("LISTENERS")),
		Users:     strings.Fields(os.Getenv("SCRAM_USERS")),
	}
	if old, err := load(o.Dir); err == nil && old.Kafka != nil {
		o.Address = old.Kafka.Address
		o.Controller = old.Kafka.Controller
	}
	if dir := os.Getenv("JOIN"); dir != "" {
		first, err1 := load(dir)
		id, err2 := strconv.Atoi(os.Getenv("BROKER_ID"))
		if err := errors.Join(err1, err2); err != nil || first.Kafka == nil {
			return errors.Join(errors.New("JOIN needs the directory of a Kafka broker, and a number in BROKER_ID"), err)
		}
		o.ID = id
		o.Controller = first.Kafka.Controller
	}
	k, err := harness.NewKafka(ctx, o)
	if err != nil {
		return err
	}
	return daemon{Kafka: k}.start(ctx, k.Dir, k.Address)
}

// skipIDs calls harness.Kafka.SkipProducerIDs for a daemon.
func skipIDs(ctx context.Context, args []string) error {
	if len(args) != 2 {
		return errUsage
	}
	d, err1 := load(args[0])
	next, err2 := strconv.ParseInt(args[1], 10, 64)
	if err := errors.Join(err1, err2); err != nil || d.Kafka == nil {
		return errors.Join(errors.New("skip-ids needs the directory of a Kafka broker, and a number"), err)
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	return d.Kafka.SkipProducerIDs(ctx, next)
}

func (d daemon) start(ctx context.Context, dir, address string) error {
	text, err := json.Marshal(d)
	if err := errors.Join(err, write(dir, daemonFile, string(text)), write(dir, "address", address)); err != nil {
		return err
	}
	return resume(ctx, dir)
}

func write(dir, name string, value any) error {
	return os.WriteFile(filepath.Join(dir, name), fmt.Appendln(nil, value), 0o600)
}

func load(dir string) (d daemon, err error) {
	text, err := os.ReadFile(filepath.Join(dir, daemonFile))
	if err != nil {
		return d, err
	}
	return d, json.Unmarshal(text, &d)
}

// resume restarts the background broker in dir, killing it first if necessary, and waits until it serves. It fails
// after $START_SECONDS seconds (60 by default), but leaves the broker running, so that a script can inspect it.
//
// A Kafka broker picks up any edits to its server.properties. $KAFKA_HEAP_OPTS overrides its heap size, and $JVM_OPTS
// adds JVM options.
func resume(ctx context.Context, dir string) error {
	self, err := os.Executable()
	if err := errors.Join(err, kill(ctx, dir)); err != nil {
		return err
	}
	keeper := exec.Command(self, "keep", dir)
	keeper.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	output, err := keeper.StdoutPipe()
	if err != nil {
		return err
	}
	if err := keeper.Start(); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = keeper.Process.Signal(syscall.SIGTERM) })()
	if result, err := io.ReadAll(output); err != nil || string(result) != "ready" {
		return errors.Join(fmt.Errorf("the broker in %s did not start: %s", dir, result), err)
	}
	return nil
}

// keep is the main function of the process that supervises a daemon. It starts the broker, prints "ready" or an error,
// and closes standard output. It kills the broker when ctx is done.
func keep(ctx context.Context, dir string) error {
	lock, err := os.Create(filepath.Join(dir, keeperFile))
	if err == nil {
		defer lock.Close()
		err = errors.Join(syscall.Flock(int(lock.Fd()), syscall.LOCK_EX), write(dir, keeperFile, os.Getpid()))
	}
	var end func()
	if err == nil {
		end, err = launch(ctx, dir)
	}
	if err != nil {
		fmt.Print(err)
	} else {
		fmt.Print("ready")
	}
	_ = os.Stdout.Close()
	if end != nil {
		<-ctx.Done()
		end()
	}
	return err
}

// launch starts the broker, waits until it serves, and returns a function that kills it. If a process was started, that
// function is returned even along with an error.
func launch(ctx context.Context, dir string) (end func(), err error) {
	d, err1 := load(dir)
	limit, err2 := time.ParseDuration(cmp.Or(os.Getenv("START_SECONDS"), "60") + "s")
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if k := d.Kafka; k != nil {
		const tuning = "-XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35 -Djava.awt.headless=true"
		heap := cmp.Or(os.Getenv("KAFKA_HEAP_OPTS"), k.JVM[0])
		k.JVM = strings.Fields(heap + " " + tuning + " " + os.Getenv("JVM_OPTS"))
		if err := k.Launch(ctx); err != nil {
			return k.Kill, err
		}
		return k.Kill, errors.Join(write(dir, "pid", k.Pid()), k.AwaitMetadata(ctx, k.Address))
	}
	b, err := harness.Launch(*d.Ottla)
	if err != nil {
		return nil, err
	}
	return b.Kill, errors.Join(write(dir, "pid", b.Pid()), b.AwaitMetadata(ctx, b.Address))
}

// signalPid sends a signal to the process whose id is in a file.
func signalPid(file string, s syscall.Signal) error {
	text, err1 := os.ReadFile(file)
	pid, err2 := strconv.Atoi(strings.TrimSpace(string(text)))
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	return syscall.Kill(pid, s)
}

// stop sends SIGTERM to a daemon, and kills it if it has not exited after stopMax.
func stop(ctx context.Context, dir string) error {
	ticker := time.NewTicker(20 * time.Millisecond)
	late := time.Now().Add(stopMax)
	defer ticker.Stop()
	for s := syscall.SIGTERM; signalPid(filepath.Join(dir, "pid"), s) == nil && ctx.Err() == nil; s = 0 {
		if now := <-ticker.C; now.After(late) {
			fmt.Fprintf(os.Stderr, "the broker in %s has not stopped after %v; killing it\n", dir, stopMax)
			break
		}
	}
	return kill(ctx, dir)
}

// kill sends SIGKILL to a daemon, and waits for it to exit. It does nothing if no daemon is running.
func kill(_ context.Context, dir string) error {
	lock, err := os.Open(filepath.Join(dir, keeperFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer lock.Close()
	if syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
		if err := signalPid(lock.Name(), syscall.SIGTERM); err != nil && !errors.Is(err, syscall.ESRCH) {
			return err
		}
	}
	return errors.Join(syscall.Flock(int(lock.Fd()), syscall.LOCK_EX), os.RemoveAll(filepath.Join(dir, "pid")))
}
