package conformance

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/datadriven"
)

// args holds the arguments of a command. Its methods consume them, and store the first error in err. An argument that
// is never consumed is an error too.
type args struct {
	names *names
	left  []datadriven.CmdArg
	input string // the lines after the command
	err   error
}

func (a *args) fail(format string, v ...any) {
	if a.err == nil {
		a.err = fmt.Errorf(format, v...)
	}
}

// done returns the first error.
func (a *args) done() error {
	if len(a.left) > 0 {
		a.fail("unknown argument %q", a.left[0].String())
	}
	if a.input != "" {
		a.fail("unexpected lines %q", a.input)
	}
	return a.err
}

func (a *args) take(match func(datadriven.CmdArg) bool) (datadriven.CmdArg, bool) {
	i := slices.IndexFunc(a.left, match)
	if i < 0 {
		return datadriven.CmdArg{}, false
	}
	found := a.left[i]
	a.left = slices.Delete(slices.Clone(a.left), i, i+1)
	return found, true
}

func (a *args) flag(name string) bool {
	_, found := a.take(func(c datadriven.CmdArg) bool { return c.Key == name && len(c.Vals) == 0 })
	return found
}

func (a *args) list(key string) (values []string, found bool) {
	c, found := a.take(func(c datadriven.CmdArg) bool { return c.Key == key && len(c.Vals) > 0 })
	return c.Vals, found
}

func (a *args) text(key, otherwise string) string {
	if values, found := a.list(key); found {
		return strings.Join(values, ",")
	}
	return otherwise
}

func (a *args) number(key string, otherwise int64) int64 {
	text := a.text(key, strconv.FormatInt(otherwise, 10))
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		a.fail("%s=%s is not a number", key, text)
	}
	return n
}

func (a *args) version(otherwise int16) int16 { return int16(a.number("v", int64(otherwise))) }

// name consumes a topic name, group id or transactional id, and adds the script's suffix.
func (a *args) name(key string) string { return a.names.sent(a.text(key, "")) }

// optional is like name, but returns nil if the argument is missing or "null".
func (a *args) optional(key string) *string {
	text := a.text(key, "null")
	if text == "null" {
		return nil
	}
	text = a.names.sent(text)
	return &text
}

// word consumes and returns the first argument that is not of the form key=value.
func (a *args) word() string {
	c, found := a.take(func(c datadriven.CmdArg) bool { return len(c.Vals) == 0 })
	if !found {
		a.fail("a name is missing")
	}
	return c.Key
}

// producer consumes an argument such as pid1/0. It returns -1, -1 if there is none.
func (a *args) producer() (id int64, epoch int16) {
	c, found := a.take(func(c datadriven.CmdArg) bool { return len(c.Vals) == 0 && strings.Contains(c.Key, "/") })
	if !found {
		return -1, -1
	}
	name, text, _ := strings.Cut(c.Key, "/")
	n, err := strconv.ParseInt(text, 10, 16)
	if err != nil {
		a.fail("%s has no epoch", c.Key)
	}
	return a.pid(name), int16(n)
}

func (a *args) pid(name string) int64 {
	id, err := a.names.pidNamed(name)
	if err != nil {
		a.fail("%w", err)
	}
	return id
}

// place is a partition with an optional offset.
type place struct {
	topic     string
	partition int32
	offset    int64
}

// place parses a text such as a:0.
func (a *args) place(text string) place {
	topic, index, _ := strings.Cut(text, ":")
	partition, err := strconv.ParseInt(index, 10, 32)
	if err != nil {
		a.fail("%s is not a partition", text)
	}
	return place{topic: a.names.sent(topic), partition: int32(partition)}
}

// places consumes all arguments such as a:0 and a:0=17.
func (a *args) places() (out []place) {
	for {
		c, found := a.take(func(c datadriven.CmdArg) bool { return strings.Contains(c.Key, ":") })
		if !found {
			return out
		}
		p := a.place(c.Key)
		if len(c.Vals) > 0 {
			var err error
			if p.offset, err = strconv.ParseInt(c.Vals[0], 10, 64); err != nil {
				a.fail("%s has no offset", c.String())
			}
		}
		out = append(out, p)
	}
}

// topic holds the partition arguments of one topic.
type topic struct {
	name   string
	places []place
}

func (t topic) partitions() []int32 {
	var out []int32
	for _, p := range t.places {
		out = append(out, p.partition)
	}
	return out
}

// topics is like places, but groups the partitions by topic.
func (a *args) topics() (out []topic) {
	for _, p := range a.places() {
		i := slices.IndexFunc(out, func(t topic) bool { return t.name == p.topic })
		if i < 0 {
			i = len(out)
			out = append(out, topic{name: p.topic})
		}
		out[i].places = append(out[i].places, p)
	}
	return out
}

// lines calls read with the arguments on each line after the command.
func (a *args) lines(read func(*args)) {
	for line := range strings.Lines(a.input) {
		_, cmdArgs, err := datadriven.ParseLine("and " + line)
		if err != nil {
			a.fail("%w", err)
		}
		one := &args{names: a.names, left: cmdArgs}
		read(one)
		if err := one.done(); err != nil {
			a.fail("%w", err)
		}
	}
	a.input = ""
}

func isolation(a *args) int8 {
	if a.flag("committed") {
		return 1
	}
	return 0
}
