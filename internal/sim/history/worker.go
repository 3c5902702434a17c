package history

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"ottla/internal/base/timing"
)

// A worker is this test binary in another process, where TestHistories runs one history. It prints messages for its
// parent between the test's output, so that the parent has the story and the excuses also after a panic or a hang. A
// test binary writes its coverage only when it exits, so a crash would take along that of any earlier history.

const (
	workerVariable = "HISTORY_WORKER"
	workerPrefix   = "history: "
	// workerMemoryBytesMax ends a worker. It is above the soft limit of package fixture, so only live data reaches it.
	workerMemoryBytesMax = 4 << 30
	// workerOutputBytesMax is how much the parent keeps of the output of one history, from its start.
	workerOutputBytesMax = 64 << 20
	// workerPatience is the real time after which a step hangs. Most whole histories take a few seconds, but on a busy
	// machine a long one takes more than this.
	workerPatience = 5 * time.Minute
)

var isWorker = os.Getenv(workerVariable) != ""

// workerMessage has one of its first four fields.
type workerMessage struct {
	Started     *uint64         `json:",omitempty"` // the seed
	Step        int             `json:",omitempty"` // the number of the planned step that starts
	Sentence    string          `json:",omitempty"`
	Ended       *historyOutcome `json:",omitempty"`
	MemoryBytes uint64          `json:",omitempty"`
	// Excuses has the uses so far. Each message but a sentence has it.
	Excuses excuseUses `json:",omitempty"`
}

func tellParent(m workerMessage) {
	if !isWorker {
		return
	}
	if m.Ended != nil {
		m.MemoryBytes = memoryBytes()
	}
	if m.Sentence == "" {
		m.Excuses = usedExcuses()
	}
	text, err := json.Marshal(m)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	fmt.Printf("%s%s\n", workerPrefix, text)
}

// memoryBytes returns all memory that the runtime has obtained. It includes what was given back, so it is the peak.
func memoryBytes() uint64 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.Sys
}

func watchMemory(ctx context.Context) {
	for timing.Sleep(ctx, time.Second) {
		if used := memoryBytes(); used > workerMemoryBytesMax {
			panic(fmt.Sprintf("BUG: the histories take %d MiB of memory", used>>20))
		}
	}
}

// workerJob is one history.
type workerJob struct {
	setting  historySetting
	seed     uint64
	patience time.Duration // for each step
	flags    []string      // further flags of the test binary
}

// workerResult is what a worker has done.
type workerResult struct {
	passed      bool
	failed      *historyOutcome
	excuses     excuseUses
	output      []byte // since the start of the history
	processor   time.Duration
	memoryBytes uint64

	running *historyOutcome // the history that has started and not ended
}

var errHistoryHangs = errors.New("a history hangs")

// run returns an error if ctx has ended, or if the worker has failed outside a history.
func (job workerJob) run(ctx context.Context) (*workerResult, error) {
	binary, err := os.Executable()
	if err != nil {
		return nil, err
	}
	life, end := context.WithCancelCause(ctx)
	defer end(nil)
	cmd := exec.CommandContext(life, binary, "-test.run=^TestHistories$", "-test.v")
	cmd.Args = append(cmd.Args, job.flags...)
	cmd.Env = slices.Concat(os.Environ(), job.setting.environment(), []string{
		workerVariable + "=1", fmt.Sprint("SEED=", job.seed), "SEEDS=1", "HAVING=", "TAKING=", "SHRINK=0",
	})
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) } // It prints the stacks.
	cmd.WaitDelay = 10 * time.Second
	output, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("failed to start a worker: %w", err)
	}
	hang := time.AfterFunc(job.patience, func() { end(errHistoryHangs) })
	defer hang.Stop()
	r := new(workerResult)
	r.read(output, func() { hang.Reset(job.patience) })
	err = cmd.Wait()
	r.processor = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case r.running != nil && errors.Is(context.Cause(life), errHistoryHangs):
		r.failed = r.running
		r.failed.Failure = failedHang
		r.failed.Detail = fmt.Sprint("a step has not ended after ", job.patience)
	case r.running != nil:
		r.failed = r.running
		r.failed.Failure = failedCrash
		r.failed.Detail = fmt.Sprintf("%v: %s", err, crashLine.Find(r.output))
	case r.failed != nil && r.failed.Failure == failedCheck:
		r.failed.Detail = string(logLine.Find(r.output))
	case r.failed == nil && (err != nil || !r.passed):
		return nil, errors.Join(fmt.Errorf("the worker of seed %d has failed outside its history:\n%s", job.seed, r.output), err)
	}
	return r, nil
}

var (
	crashLine = regexp.MustCompile(`(?m)^(panic|fatal error): .*`)
	logLine   = regexp.MustCompile(`\w+\.go:\d+: .*`)
)

// read returns when the worker has exited. It calls started at the start of the history and of each planned step.
func (r *workerResult) read(output io.Reader, started func()) {
	for lines := bufio.NewReader(output); ; {
		line, err := lines.ReadString('\n')
		var m workerMessage
		text, isMessage := strings.CutPrefix(line, workerPrefix)
		switch {
		case !isMessage || json.Unmarshal([]byte(text), &m) != nil:
			r.output = append(r.output, line[:min(len(line), workerOutputBytesMax-len(r.output))]...)
		case m.Started != nil:
			r.running = &historyOutcome{Seed: *m.Started}
			r.output = r.output[:0]
			started()
		case m.Step > 0:
			started()
		case r.running != nil: // A sentence may also arrive after the end.
			r.follow(&m)
		}
		if m.Excuses != nil {
			r.excuses = m.Excuses
		}
		r.memoryBytes = max(r.memoryBytes, m.MemoryBytes)
		if err != nil {
			return
		}
	}
}

// follow enters a sentence of the running history, or its end.
func (r *workerResult) follow(m *workerMessage) {
	switch {
	case m.Ended == nil:
		r.running.story = append(r.running.story, m.Sentence)
	case m.Ended.Failure == "":
		r.passed = true
		r.running = nil
	default:
		m.Ended.story = r.running.story
		r.failed = m.Ended
		r.running = nil
	}
}
