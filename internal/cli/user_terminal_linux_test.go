package cli

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	sys "golang.org/x/sys/unix"
)

// childClusterVariable passes the cluster's address to the child process of TestPasswordPrompt.
const childClusterVariable = "PROMPT_CHILD_CLUSTER"

// TestPromptChild is the child process of TestPasswordPrompt. It runs `ottla user add alice`.
func TestPromptChild(t *testing.T) {
	cluster := os.Getenv(childClusterVariable)
	if cluster == "" {
		t.Skip("runs only as a child process of TestPasswordPrompt")
	}
	args := strings.Fields("user add alice --mechanism SCRAM-SHA-256 --iterations 4096 -X sasl.mechanism=SCRAM-SHA-256 -X user=admin -X pass=secret -b " + cluster)
	os.Exit(Run(t.Context(), Env{Args: args, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}))
}

// terminal is a pseudo-terminal with an attached process.
type terminal struct {
	t      *testing.T
	cmd    *exec.Cmd
	pty    *os.File // the test's end of the pseudo-terminal
	tty    *os.File // the child process's end
	output chan byte
	shown  []byte // bytes received from output so far
}

func openTerminal(t *testing.T, c *kfake.Cluster) *terminal {
	t.Helper()
	pty, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Skip("no pseudo-terminals here: ", err)
	}
	number, err := sys.IoctlGetUint32(int(pty.Fd()), sys.TIOCGPTN)
	if err == nil {
		err = sys.IoctlSetPointerInt(int(pty.Fd()), sys.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|sys.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	x := &terminal{t: t, pty: pty, tty: tty, output: make(chan byte, 1<<16)}
	x.cmd = exec.Command(os.Args[0], "-test.run=^TestPromptChild$")
	x.cmd.Env = append(os.Environ(), childClusterVariable+"="+c.ListenAddrs()[0])
	x.cmd.Stdin, x.cmd.Stdout, x.cmd.Stderr = tty, tty, tty
	x.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := x.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(x.output)
		b := make([]byte, 1)
		for {
			if _, err := pty.Read(b); err != nil { // fails once the other end is closed
				return
			}
			x.output <- b[0]
		}
	}()
	return x
}

// echoes reports whether terminal echo is enabled.
func (x *terminal) echoes() bool {
	x.t.Helper()
	settings, err := sys.IoctlGetTermios(int(x.tty.Fd()), sys.TCGETS)
	if err != nil {
		x.t.Fatal(err)
	}
	return settings.Lflag&sys.ECHO != 0
}

// reply waits until the prompt appears and echo is disabled, then types text.
func (x *terminal) reply(prompt, text string) {
	x.t.Helper()
	late := time.After(time.Minute)
	for begin := len(x.shown); !strings.Contains(string(x.shown[begin:]), prompt); {
		select {
		case b := <-x.output:
			x.shown = append(x.shown, b)
		case <-late:
			x.t.Fatalf("no %q in %q", prompt, x.shown)
		}
	}
	for x.echoes() {
		select {
		case <-time.After(time.Millisecond):
		case <-late:
			x.t.Fatal("echo was not disabled")
		}
	}
	if _, err := x.pty.WriteString(text); err != nil {
		x.t.Fatal(err)
	}
}

// wait waits for the process to exit, and returns its exit status and all terminal output.
func (x *terminal) wait() (how, shown string) {
	x.t.Helper()
	time.AfterFunc(time.Minute, func() { _ = x.cmd.Process.Kill() })
	_ = x.cmd.Wait() // the exit status is read from ProcessState
	if !x.echoes() {
		x.t.Error("echo was not restored")
	}
	_ = x.tty.Close()
	for b := range x.output {
		x.shown = append(x.shown, b)
	}
	_ = x.pty.Close()
	return x.cmd.ProcessState.String(), string(x.shown)
}

// TestPasswordPrompt checks that the password is prompted for twice and never echoed, and that echo is restored however
// the process exits.
func TestPasswordPrompt(t *testing.T) {
	t.Parallel()
	const first, second = "Password for alice: ", "Again: "
	for name, c := range map[string]struct {
		inputs    []string
		how, want string
		added     bool
	}{
		"typed twice":       {[]string{"hunter2\n", "hunter2\n"}, "exit status 0", "alice", true},
		"two passwords":     {[]string{"hunter2\n", "hunter3\n"}, "exit status 1", "the passwords do not match", false},
		"nothing":           {[]string{"\n", "\n"}, "exit status 2", "the password is empty", false},
		"Ctrl-C":            {[]string{"hunt\x03"}, "signal: interrupt", "", false},
		"Ctrl-C, half done": {[]string{"hunter2\n", "\x03"}, "signal: interrupt", "", false},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := aclCluster(t)
			x := openTerminal(t, cluster)
			for i, text := range c.inputs {
				x.reply([]string{first, second}[i], text)
			}
			how, shown := x.wait()
			if how != c.how || !strings.Contains(shown, c.want) || strings.Contains(shown, "hunt") {
				t.Errorf("%s, want %s; shown: %q", how, c.how, shown)
			}
			if got := authenticates(t, cluster, "SCRAM-SHA-256", "alice", "hunter2"); got != c.added {
				t.Errorf("alice can log in: %t", got)
			}
		})
	}
}
