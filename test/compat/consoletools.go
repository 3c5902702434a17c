package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"ottla/internal/base/longtest"
)

const (
	consoleProducer = "kafka-console-producer.sh"
	consoleConsumer = "kafka-console-consumer.sh"
	kafkaProducer   = "org.apache.kafka.tools.ConsoleProducer"
)

// consoleCase is a command line for kcat or for one of Kafka's console scripts. Ottla's version of the tool must have
// the same effect as the original.
type consoleCase struct {
	tool  string // one of Kafka's console scripts, or a mode of kcat
	args  string // FILE is a file with the input; GROUP is a new group
	input string
	fails bool
	long  bool // The original tool is slow, because it waits for a group or a timeout.
}

func consoleCases() []consoleCase {
	const keyed = "--property parse.key=true --property key.separator=: "
	const first = "--partition 0 --from-beginning --max-messages 4 "
	return []consoleCase{
		{tool: consoleProducer, input: "\ufeffa\r\n\nb\rc\r\rd"},
		{tool: consoleProducer, args: "--property key.separator=:", input: "a:1\n"},
		{tool: consoleProducer, args: "--reader-property parse.key=TRUE", input: "a\t1\t2\n\t\n"},
		{tool: consoleProducer, args: keyed + "--property parse.key=false", input: "a:1\n"},
		{tool: consoleProducer, args: keyed + "--property null.marker=N", input: "N:1\na:N\nN:N\n:\n"},
		{tool: consoleProducer, args: keyed + "--property null.marker=", input: "a:\n:b\n"},
		{tool: consoleProducer, args: "--property null.marker=N", input: "N\nNN\n"},
		{tool: consoleProducer, args: keyed + "--property ignore.error=true", input: "a\n\nb:1\n"},
		{tool: consoleProducer, args: `--property parse.key=true --property key.separator=\t`, input: "a\tb\\tc\n"},
		{tool: consoleProducer, args: "--compression-codec gzip --request-required-acks 1", input: "a\n"},
		{tool: consoleProducer, args: keyed, input: "a:1\nb\nc:3\n", fails: true},
		{tool: consoleProducer, args: keyed, input: "a:1\n\n", fails: true},
		{tool: consoleProducer, args: keyed + "--property null.marker=:", input: "a:1\n", fails: true},
		{tool: consoleConsumer, args: first},
		{tool: consoleConsumer, args: first + "--property key.separator=:"},
		{tool: consoleConsumer, args: first + `--property print.key=true --property key.separator=\t --property null.literal=-`},
		{tool: consoleConsumer, args: first + "--formatter-property print.timestamp=true --formatter-property key.separator=;"},
		{tool: consoleConsumer, args: first + "--property print.partition=true --property print.offset=true --property print.headers=true --property print.key=true --property print.timestamp=true --property headers.separator=+ --property line.separator=$"},
		{tool: consoleConsumer, args: first + "--property print.key=true --property print.value=false"},
		{tool: consoleConsumer, args: first + "--property print.value=false --isolation-level read_committed"},
		{tool: consoleConsumer, args: "--partition 0 --offset 2 --max-messages 1"},
		{tool: consoleConsumer, args: "--partition 0 --offset EARLIEST --max-messages 1"},
		{tool: consoleConsumer, args: "--from-beginning --max-messages 0"},
		{tool: consoleConsumer, args: "--partition 0 --command-property auto.offset.reset=earliest --timeout-ms 500"},
		{tool: consoleConsumer, args: "--offset 1", fails: true},
		{tool: consoleConsumer, args: "--partition 0 --offset -1", fails: true},
		{tool: consoleConsumer, args: first + "--offset 1", fails: true},
		{tool: consoleConsumer, args: "--partition 0 --group GROUP", fails: true},
		{tool: consoleConsumer, args: "--group GROUP --command-property group.id=other", fails: true},
		{tool: consoleConsumer, args: "--from-beginning --command-property auto.offset.reset=latest", fails: true},
		{tool: consoleConsumer, args: "--timeout-ms 6000", long: true},
		{tool: consoleConsumer, args: "--group GROUP --timeout-ms 6000", long: true},
		{tool: consoleConsumer, args: "--group GROUP --from-beginning --max-messages 3", long: true},
		{tool: consoleConsumer, args: "--consumer-property auto.offset.reset=earliest --max-messages 2", long: true},
		{tool: "-P", input: "a\r\n\nb"},
		{tool: "-P", args: "-K:", input: "a:\n:b\nc\n"},
		{tool: "-P", args: "-K: -Z -l FILE", input: "a:\n\n:b\nc\n"},
		{tool: "-C", args: "-e -K:"},
		{tool: "-C", args: "-e -K: -Z -o -3"},
		{tool: "-C", args: "-c 2 -o s@1"},
		{tool: "-C", args: "-e -o s@9000000000000"},
	}
}

// consoleTools compares ottla with Kafka's console scripts and with kcat.
func (s *suite) consoleTools(ctx context.Context) {
	if s.options.ottla == "" {
		return
	}
	s.check(ctx, "ottla restores the records that the console tools read", func(ctx context.Context) error {
		if err := s.createTopic(ctx, "console", 1, nil); err != nil {
			return err
		}
		r, err := s.command(ctx, s.options.ottla,
			`{"key":"a","value":"1","headers":[{"key":"h","value":"x"},{"key":"h"}]}
			{"value":"2"}
			{"key":"c","value":null}
			{"key":"d","value":"4"}`, "produce", "console", "--input", "json")
		return errors.Join(err, s.judge(r, nil, 0))
	})
	for i, c := range consoleCases() {
		if c.long && !longtest.Enabled() {
			continue
		}
		name := fmt.Sprintf("ottla acts like console tool %d, %s %q", i, c.tool, c.args)
		s.check(ctx, name, func(ctx context.Context) error {
			want, err := s.consoleEffect(ctx, c, fmt.Sprint("console-original-", i), false)
			if err != nil {
				return err
			}
			got, err := s.consoleEffect(ctx, c, fmt.Sprint("console-ottla-", i), true)
			if err == nil && got != want {
				err = fmt.Errorf("the original gives %q, and ottla %q", want, got)
			}
			return err
		})
	}
}

// consoleEffect runs a case, and returns a consumer's output or the records that a producer wrote. name is the topic or
// group to use.
func (s *suite) consoleEffect(ctx context.Context, c consoleCase, name string, ottla bool) (string, error) {
	topic := "console"
	writes := c.tool == consoleProducer || c.tool == "-P"
	if writes {
		topic = name
		err := errors.Join(s.createTopic(ctx, topic, 1, nil), os.WriteFile(s.path(name), []byte(c.input), 0o600))
		if err != nil {
			return "", err
		}
	}
	if strings.Contains(c.args, "FILE") {
		c.input = ""
	}
	args := strings.Fields(strings.NewReplacer("FILE", s.path(name), "GROUP", name).Replace(c.args))
	r, err := s.consoleRun(ctx, c, topic, args, ottla)
	switch {
	case err != nil:
		return "", err
	case (r.Exit != 0) != c.fails:
		return "", fmt.Errorf("%s exits with %d: %.1000s", name, r.Exit, r.Stderr)
	case !writes && c.fails:
		return "", nil
	case !writes: // Drop the warnings about deprecated options, which Kafka's script prints on standard output.
		lines := strings.SplitAfter(r.Stdout, "\n")
		lines = slices.DeleteFunc(lines, func(l string) bool { return strings.Contains(l, "deprecated") })
		return strings.Join(lines, ""), nil
	}
	out, err := (&kcatClient{s: s}).run(ctx, nil, "-C", "-q", "-e", "-X", "fetch.wait.max.ms=10", "-t", topic,
		"-f", "%K %k %S %s\n")
	return string(out), err
}

func (s *suite) consoleRun(
	ctx context.Context, c consoleCase, topic string, args []string, ottla bool,
) (toolResult, error) {
	switch isKcat := strings.HasPrefix(c.tool, "-"); {
	case isKcat && ottla:
		return s.command(ctx, s.options.ottla, c.input, append([]string{c.tool, "-t", topic}, args...)...)
	case isKcat:
		return s.command(ctx, "kcat", c.input, append([]string{c.tool, "-t", topic}, args...)...)
	case ottla:
		return s.command(ctx, s.options.ottla, c.input, append([]string{c.tool, "--topic", topic}, args...)...)
	}
	args = append(args, "--topic", topic, "--bootstrap-server", s.broker.bootstrap)
	if c.tool == consoleConsumer {
		return s.jvm.tool(ctx, kafkaConsole, args...)
	}
	s.jvm.toolMu.Lock()
	defer s.jvm.toolMu.Unlock()
	a, err := s.jvm.call(ctx, map[string]any{"command": "tool", "class": kafkaProducer, "args": args, "stdin": c.input})
	return a.toolResult, err
}

// command runs ottla or kcat against the broker.
func (s *suite) command(ctx context.Context, program, input string, args ...string) (toolResult, error) {
	return runProgram(ctx, program, input, slices.Insert(args, 1, "-b", s.broker.bootstrap)...)
}

func runProgram(ctx context.Context, program, input string, args ...string) (r toolResult, err error) {
	cmd := exec.CommandContext(ctx, program, args...)
	var stdout, stderr bytes.Buffer
	cmd.Stdin = strings.NewReader(input)
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	err = cmd.Run()
	if code := (*exec.ExitError)(nil); errors.As(err, &code) && ctx.Err() == nil {
		r.Exit = code.ExitCode()
		err = nil
	}
	r.Stdout = stdout.String()
	r.Stderr = stderr.String()
	return r, err
}
