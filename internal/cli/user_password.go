package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"golang.org/x/term"

	"ottla/internal/base/phrase"
	"ottla/internal/base/userfile"
	"ottla/internal/cli/exit"
)

// passwordVariable is the environment variable that may hold the new password. It has no OTTLA_ prefix, because that
// prefix is reserved for broker settings.
const passwordVariable = "NEW_PASSWORD"

// passwordBytesMax is the maximum size of a password read from a file or a pipe.
const passwordBytesMax = 4 << 10

// newPassword reads a user's new password from the file, the environment or a prompt, in that order of preference.
// Errors never contain any part of the password.
func newPassword(env *Env, file, user string) (string, error) {
	password := ""
	var err error
	variable, given := lookupVariable(env, passwordVariable)
	switch {
	case file == "-":
		password, err = readPassword(env.Stdin)
	case file != "":
		var text []byte
		if text, err = userfile.Bytes(file, passwordBytesMax); err == nil {
			password, err = userfile.Secret(text)
		}
	case given:
		password = variable
	default:
		password, err = promptPassword(env, user)
	}
	if err != nil {
		return "", fmt.Errorf("reading the password: %w", err)
	}
	if password == "" {
		return "", exit.Usage(errors.New("the password is empty"))
	}
	if strings.TrimSpace(password) != password {
		fmt.Fprintln(env.Stderr, "note: the password starts or ends with white space, which is part of the password")
	}
	return password, nil
}

func lookupVariable(env *Env, name string) (value string, found bool) {
	for _, v := range env.Environ {
		if value, found := strings.CutPrefix(v, name+"="); found {
			return value, true
		}
	}
	return "", false
}

// readPassword reads a password up to EOF.
func readPassword(from io.Reader) (string, error) {
	text, err := io.ReadAll(io.LimitReader(from, passwordBytesMax+1))
	switch {
	case err != nil:
		return "", err
	case len(text) > passwordBytesMax:
		return "", fmt.Errorf("the input has more than %d bytes", passwordBytesMax)
	}
	return userfile.Secret(text)
}

// promptPassword prompts for the password twice, with echo disabled. If stdin is not a terminal, it reads stdin like a
// file.
func promptPassword(env *Env, user string) (string, error) {
	in, ok := env.Stdin.(*os.File)
	if !ok || !term.IsTerminal(int(in.Fd())) {
		return readPassword(env.Stdin)
	}
	done := restoreOnSignal(env, int(in.Fd()))
	defer done()
	var typedIn [2]string
	for i, prompt := range []string{"Password for " + phrase.Typed(user) + ": ", "Again: "} {
		fmt.Fprint(env.Stderr, prompt)
		text, err := term.ReadPassword(int(in.Fd()))
		fmt.Fprintln(env.Stderr)
		if err != nil {
			return "", err
		}
		typedIn[i] = string(text)
	}
	if typedIn[0] != typedIn[1] {
		return "", errors.New("the passwords do not match")
	}
	return typedIn[0], nil
}

// restoreOnSignal restores the terminal's echo before a signal, such as Ctrl-C, terminates the process. The caller must
// call done after the prompt.
func restoreOnSignal(env *Env, terminal int) (done func()) {
	before, err := term.GetState(terminal)
	if err != nil {
		return func() {}
	}
	signals := make(chan os.Signal, 1)
	end := make(chan struct{})
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM, syscall.SIGQUIT)
	go func() {
		select {
		case got := <-signals:
			_ = term.Restore(terminal, before)
			fmt.Fprintln(env.Stderr)
			// The signal is sent again without a handler, so that it ends the process as usual.
			signal.Reset(got)
			if self, err := os.FindProcess(os.Getpid()); err == nil {
				_ = self.Signal(got)
			}
		case <-end:
		}
	}()
	return func() {
		signal.Stop(signals)
		close(end)
	}
}
