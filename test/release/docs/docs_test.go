package main

import (
	"errors"
	"net"
	"os"
	"os/signal"
	"reflect"
	"strings"
	"testing"
)

// TestManual checks every page as far as that is possible without running it.
func TestManual(t *testing.T) {
	const root = "../../.."
	names, err := pages(root)
	if err != nil {
		t.Fatal(err)
	}
	commands := 0
	for _, name := range names {
		blocks, err := read(root, name)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		for _, b := range blocks {
			if b.language == "sh" {
				commands += len(ottlaCommands(b.text))
			}
		}
	}
	if commands < 50 {
		t.Errorf("only %d calls of ottla were found", commands)
	}
}

func TestOttlaCommands(t *testing.T) {
	got := ottlaCommands(`echo 'a | ottla no' | A="x y" bin/ottla produce t \
  --key-separator ':' >out 2>&1 # ottla no
id=$(ottla txn list) && sudo ottla storm -n "$N" -b $(hostname)
docker run ottla no`)
	want := [][]string{{"produce", "t", "--key-separator", ":"}, {"txn", "list"}, {"storm", "-n", "1", "-b", "1"}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestPages checks and runs small pages, in which ~~~ stands for a code fence, and the fixtures follow a form feed.
// An empty want means that the page passes.
func TestPages(t *testing.T) {
	// Handle SIGINT, so that child processes can be stopped with it. A test that is started in the background ignores
	// SIGINT, and its children would otherwise inherit that.
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt)
	defer stop()
	const server = "~~~sh serve\ntrap 'touch stopped; exit' INT; echo msg=ready; while :; do sleep 0.02 || true; done\n~~~\n"
	ci := ciCommands("step_test() {\n  make compat\n}\n", "test: ## Help\n\t$(GO) test ./...\n\ndocs:\n\t$(GO) generate\n")
	for name, c := range map[string]struct{ page, want string }{
		"state carries over":   {"~~~sh\nA=1; mkdir d; cd d\n~~~\n~~~ini file=e/f\nx\n~~~\n  ~~~sh\n  echo $A $(cat ../d/e/f)\n  ~~~\n~~~text output\n1 x\n~~~", ""},
		"from the clone too":   {"~~~sh clone\nA=$PWD\n~~~\n~~~sh\ntest $A != $PWD\n~~~", ""},
		"a server is stopped":  {server + "~~~sh\ntest ! -e stopped\n~~~\n~~~sh stopped\ntest -e stopped\n~~~", ""},
		"input and exit code":  {"~~~sh input=3 exit=3\nread -r n; exit $n\n~~~", ""},
		"needs is not run":     {"~~~sh needs=s3\nfalse\n~~~", ""},
		"a failing command":    {"~~~sh\nfalse | cat\ntrue\n~~~", "line 1: exit status 1"},
		"a missing failure":    {"~~~sh exit=1\ntrue\n~~~", "want exit status 1"},
		"other output":         {"~~~sh\necho a\n~~~\n~~~text output\nb\n~~~", `lacks "b"`},
		"a server that ends":   {"~~~sh serve\necho why\n~~~", "why"},
		"an unknown flag":      {"~~~sh needs=s3\nottla cluster status --stor s3://b/p\n~~~", "--stor"},
		"an unknown command":   {"~~~sh needs=s3\nottla cluster state\n~~~", "state"},
		"bad syntax":           {"~~~sh needs=s3\nif true\n~~~", "syntax error"},
		"an unknown mark":      {"~~~sh needs=luck\ntrue\n~~~", "needs=luck"},
		"another shell":        {"~~~bash\ntrue\n~~~", "write sh"},
		"a step that CI lacks": {"~~~sh ci\nmake race\n~~~", "no step"},
		"a step of CI":         {"~~~sh ci\nmake compat\n~~~", ""},
		"a recipe of a step":   {"~~~sh ci\ngo test ./...\n~~~", ""},
		"another recipe":       {"~~~sh ci\ngo generate\n~~~", "no step"},
		"output of nothing":    {"~~~text output\na\n~~~", "does not follow"},
		"a block without end":  {"~~~sh\ntrue\n", "not closed"},
		"a fence in a quote":   {"> ~~~sh\n> false\n> ~~~", "not in a quote"},
		"a fixture runs first": {"<!-- fixture a -->\n~~~sh\ntest -e f\n~~~\f# a\n" + server + "~~~sh\n# b\ntouch f\n~~~\n", ""},
		"a failing fixture":    {"\n<!-- fixture a -->\f# a\n~~~sh\ntrue\n~~~\n~~~sh\nfalse\n~~~\n", "line 2: exit status 1"},
		"an unknown fixture":   {"<!-- fixture a -->", "a is not defined"},
		"an unused fixture":    {"\f# a\n~~~sh\ntrue\n~~~\n", "does not call the fixtures [a]"},
		"a file outside":       {"~~~ini file=../f\n~~~", "file=../f"},
	} {
		t.Run(name, func(t *testing.T) {
			page, fixtures, _ := strings.Cut(strings.ReplaceAll(c.page, "~~~", "```"), "\f")
			blocks, err := parse(page, fixtures)
			if err == nil {
				err = check(blocks, ci)
			}
			if err == nil {
				err = run(ctx, t.TempDir(), t.TempDir(), blocks)
			}
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

// TestOwnNetwork checks that a page neither reaches nor collides with a server in the machine's network, and that its
// commands reach a server in its own.
func TestOwnNetwork(t *testing.T) {
	if err := inOwnNetwork(func() error { return nil }); err != nil {
		t.Skip(err)
	}
	outside, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer outside.Close()
	connect := []block{{language: "sh", text: ": </dev/tcp/" + strings.Replace(outside.Addr().String(), ":", "/", 1)}}
	err = inOwnNetwork(func() error {
		if run(t.Context(), t.TempDir(), t.TempDir(), connect) == nil {
			return errors.New("the page has reached a server in the machine's network")
		}
		inside, err := net.Listen("tcp", outside.Addr().String())
		if err != nil {
			return err
		}
		defer inside.Close()
		return run(t.Context(), t.TempDir(), t.TempDir(), connect)
	})
	if err != nil {
		t.Error(err)
	}
}
