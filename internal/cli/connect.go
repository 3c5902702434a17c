package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/pflag"

	"ottla/internal/connection"
)

const defaultBootstrap = "127.0.0.1:9092"

// connectionFlags say how to connect. Every command that talks to a cluster has them.
type connectionFlags struct {
	bootstrap, config string
	x                 []string
	given             func(flag string) bool // on the command line, maybe empty
}

func (f *connectionFlags) add(p *pflag.FlagSet) {
	f.given = p.Changed
	p.StringVarP(&f.bootstrap, "bootstrap", "b", "", "broker to ask first, HOST:PORT, several separated by commas; also --bootstrap-server (default "+defaultBootstrap+")")
	p.StringVar(&f.config, "config", "", "file that says how to connect: a Java client.properties, or an rpk.yaml (rpk.yaml#NAME chooses a profile)")
	p.StringArrayVarP(&f.x, "x", "X", nil, "a setting of the connection, KEY=VALUE: brokers, user, pass, sasl.mechanism, tls.enabled, tls.ca and the like, or any key of a client.properties; repeatable")
}

// settings merges all sources, later ones winning. Its errors are about the command line.
func (f *connectionFlags) settings(environ []string) (*connection.Settings, error) {
	for _, flag := range [][2]string{{"bootstrap", f.bootstrap}, {"config", f.config}} {
		if f.given(flag[0]) && strings.Trim(flag[1], " ,") == "" { // the default would be another cluster than the one that is meant
			return nil, fmt.Errorf("--%s is empty: is a variable not set?", flag[0])
		}
	}
	s := &connection.Settings{}
	if err := s.Environ(environ); err != nil {
		return nil, err
	}
	if f.config != "" {
		if err := s.File(f.config); err != nil {
			return nil, fmt.Errorf("--config: %w", err)
		}
	}
	for _, x := range f.x {
		if err := s.Flag(x); err != nil {
			return nil, fmt.Errorf("-X: %w", err)
		}
	}
	if f.bootstrap != "" {
		s.Bootstrap(f.bootstrap)
	}
	switch {
	case len(s.Brokers) > 0:
	case f.config != "":
		return nil, errors.New("--config: " + f.config + " names no broker: give its key bootstrap.servers, or --bootstrap HOST:PORT")
	default:
		if err := s.BootstrapDefault(defaultBootstrap); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// ignoredMax is how many keys a note names.
const ignoredMax = 20

// note says which variables and keys of the file were not needed, so that nobody believes that they are followed.
func (f *connectionFlags) note(w io.Writer, s *connection.Settings) {
	for _, unused := range []struct {
		from string
		keys []string
	}{{"the environment", s.Unused}, {f.config, s.Ignored}} {
		keys, more := unused.keys, ""
		if len(keys) == 0 {
			continue
		}
		if n := len(keys) - ignoredMax; n > 0 {
			keys, more = keys[:ignoredMax], fmt.Sprintf(" and %d more", n)
		}
		fmt.Fprintf(w, "ottla: not needed to connect, from %s: %s%s\n", unused.from, strings.Join(keys, ", "), more)
	}
}
