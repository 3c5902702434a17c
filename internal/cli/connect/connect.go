package connect

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/pflag"

	"ottla/internal/cli/scripts"
	"ottla/internal/client/connection"
)

const defaultBootstrap = "127.0.0.1:9092"

// Flags holds the connection flags shared by all commands that talk to a cluster.
type Flags struct {
	Bootstrap, Config string
	X                 []string
	Given             func(flag string) bool // reports whether a flag was set, even to ""
	configFlag        *pflag.Flag            // nil if the file is named by a command's own flag
}

// Add defines the flags in p.
func (f *Flags) Add(p *pflag.FlagSet) {
	f.Given = p.Changed
	p.StringVarP(&f.Bootstrap, "bootstrap", "b", "",
		"bootstrap brokers as HOST:PORT, separated by commas; also --bootstrap-server (default "+defaultBootstrap+")")
	p.StringVar(&f.Config, "config", "", "file with connection settings: a Java client.properties, or an rpk.yaml (rpk.yaml#NAME selects a profile)")
	f.configFlag = p.Lookup("config")
	p.StringArrayVarP(&f.X, "x", "X", nil, "connection setting as KEY=VALUE, such as brokers, user, pass, sasl.mechanism, tls.enabled, tls.ca, or any client.properties key; repeatable")
}

// Settings merges the environment, --config, -X and --bootstrap, in increasing order of precedence. All its errors are
// usage errors.
func (f *Flags) Settings(environ []string) (*connection.Settings, error) {
	for _, flag := range [][2]string{{"bootstrap", f.Bootstrap}, {"config", f.Config}} {
		// Reject an empty value, because falling back to the default could connect to the wrong cluster.
		if f.Given(flag[0]) && strings.Trim(flag[1], " ,") == "" {
			return nil, fmt.Errorf("--%s is empty; check for an unset shell variable", flag[0])
		}
	}
	s := &connection.Settings{}
	if err := s.Environ(environ); err != nil {
		return nil, err
	}
	if err := f.Apply(s); err != nil {
		return nil, err
	}
	if len(s.Brokers) > 0 {
		return s, nil
	}
	if f.Config != "" {
		return nil, errors.New(f.configName() + ": " + f.Config +
			" specifies no broker: set bootstrap.servers in it, or pass --bootstrap HOST:PORT")
	}
	if err := s.BootstrapDefault(defaultBootstrap); err != nil {
		return nil, err
	}
	return s, nil
}

// configName returns --config, or the alias that the user has typed for it.
func (f *Flags) configName() string {
	if f.configFlag != nil && len(f.configFlag.Annotations[scripts.TypedAs]) > 0 {
		return f.configFlag.Annotations[scripts.TypedAs][0]
	}
	return "--config"
}

// Apply overrides s with the flags.
func (f *Flags) Apply(s *connection.Settings) error {
	if f.Config != "" {
		if err := s.File(f.Config); err != nil {
			return fmt.Errorf("%s: %w", f.configName(), err)
		}
	}
	for _, x := range f.X {
		if err := s.Flag(x); err != nil {
			return fmt.Errorf("-X: %w", err)
		}
	}
	if f.Bootstrap != "" {
		s.Bootstrap(f.Bootstrap)
	}
	return nil
}

// ignoredMax is the maximum number of ignored keys listed in one message.
const ignoredMax = 20

// NoteIgnored prints the ignored environment variables and file keys, so that the user does not assume that they
// took effect.
func (f *Flags) NoteIgnored(w io.Writer, s *connection.Settings) {
	for _, unused := range []struct {
		from string
		keys []string
	}{{"the environment", s.Unused}, {f.Config, s.Ignored}} {
		keys := unused.keys
		more := ""
		if len(keys) == 0 {
			continue
		}
		if n := len(keys) - ignoredMax; n > 0 {
			keys = keys[:ignoredMax]
			more = fmt.Sprintf(" and %d more", n)
		}
		fmt.Fprintf(w, "ottla: ignoring settings from %s that are not needed to connect: %s%s\n",
			unused.from, strings.Join(keys, ", "), more)
	}
}
