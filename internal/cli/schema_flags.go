package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/loopback"
	"ottla/internal/base/userfile"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/node/config"
	"ottla/internal/protocol/schemacall"
	"ottla/internal/schema"
)

// registryLoginBytesMax limits the file of --schema-registry-login.
const registryLoginBytesMax = 64 << 10

// registryFlags are the flags that name a schema registry.
type registryFlags struct{ flag, address, loginFile, ca string }

// add adds the flag with the given name, and those for the login and the CA.
func (f *registryFlags) add(p *pflag.FlagSet, flag, what string) {
	f.flag = flag
	p.StringVar(&f.address, flag, "", "`address` of "+what+": http[s]://[USER:PASSWORD@]HOST:PORT")
	p.StringVar(&f.loginFile, flag+"-login", "", "`file` that contains USER:PASSWORD for --"+flag)
	p.StringVar(&f.ca, flag+"-ca", "", "PEM `file` with the CA of --"+flag)
}

// options returns the options of the registry, whose URL may be empty. All its errors are usage errors.
func (f *registryFlags) options() (o schema.Options, err error) {
	o = schema.Options{Registry: f.address, RegistryCA: f.ca}
	// Only for this machine is it safe to guess that the scheme is http.
	if host, _, err := net.SplitHostPort(loopback.WithHost(f.address)); err == nil && loopback.IsHost(host) {
		o.Registry = "http://" + loopback.WithHost(f.address)
	}
	if o.Registry == "" && (f.loginFile != "" || o.RegistryCA != "") {
		return o, exit.Usagef("--%[1]s-login and --%[1]s-ca require --%[1]s", f.flag)
	}
	if err := config.CheckRegistry(o.Registry); err != nil && o.Registry != "" {
		return o, exit.Usagef("--%s: %w", f.flag, err)
	}
	if f.loginFile != "" {
		if o.RegistryLogin, err = readRegistryLogin(f.loginFile); err != nil {
			return o, exit.Usagef("--%s-login: %w", f.flag, err)
		}
	}
	return o, nil
}

// builtInTimeout is how long a command waits for a response of the built-in registry, which waits through a takeover.
const builtInTimeout = 40 * time.Second

// dialRegistry returns a transport to the cluster's own schema registry. It remains open until ctx is cancelled.
func (f *clientFlags) dialRegistry(ctx context.Context) (*schemacall.Transport, error) {
	client, err := f.Dial(kgo.WithContext(ctx), kgo.RequestTimeoutOverhead(builtInTimeout))
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, client.Close)
	return &schemacall.Transport{To: client}, nil
}

// builtInRegistry is like dialRegistry, but returns nil if the cluster has no registry.
func (f *clientFlags) builtInRegistry(ctx context.Context) (http.RoundTripper, error) {
	offered := false
	err := f.Do(ctx, func(ctx context.Context, c connect.Admin) (err error) {
		offered, err = schemacall.Offered(ctx, c.Raw)
		return err
	})
	if !offered || err != nil {
		return nil, err
	}
	return f.dialRegistry(ctx)
}

// schemaFlags are the flags that name a schema registry and local .proto files.
type schemaFlags struct {
	registry            registryFlags
	files, paths, types []string
	raw                 bool
	offered             bool // the command has these flags, unlike those that stand for Kafka's scripts
}

func (f *schemaFlags) add(p *pflag.FlagSet) {
	f.offered = true
	f.registry.add(p, "schema-registry", "a schema registry, for Avro, JSON Schema and Protobuf, instead of Ottla's built-in one")
	p.BoolVar(&f.raw, "no-schemas", false, "do not use Ottla's built-in schema registry")
	p.StringArrayVar(&f.files, "proto-file", nil, "a .proto `file`, or a directory of them; repeatable")
	p.StringArrayVar(&f.paths, "proto-path", nil,
		"`directory` in which to search for imported .proto files; repeatable")
	p.StringArrayVar(&f.types, "proto-type", nil,
		"Protobuf message type of values, as `TOPIC=MESSAGE`, or of keys, as TOPIC:key=MESSAGE; repeatable")
}

// wantsBuiltIn reports whether the command should use the cluster's own registry, if there is one.
func (f *schemaFlags) wantsBuiltIn() bool {
	return f.offered && !f.raw && f.registry.address == "" && len(f.files) == 0
}

// open returns nil if the flags name no schemas, and builtIn is nil. All its errors are usage errors.
func (f *schemaFlags) open(builtIn http.RoundTripper) (s *schema.Schemas, err error) {
	o, err := f.registry.options()
	if err != nil {
		return nil, err
	}
	o.BuiltIn = builtIn
	o.ProtoFiles = f.files
	o.ProtoPaths = f.paths
	if o.ProtoTypes, err = schema.ParseProtoTypes(f.types); err != nil {
		return nil, exit.Usagef("--proto-type: %w", err)
	}
	if s, err = schema.New(o); err != nil {
		return nil, exit.Usage(err)
	}
	return s, nil
}

func readRegistryLogin(file string) (string, error) {
	text, err := userfile.Read(file, registryLoginBytesMax)
	if failed, ok := errors.AsType[*fs.PathError](err); ok && strings.Contains(file, ":") {
		// The argument may be the login itself, so the error must not repeat it.
		return "", fmt.Errorf("want the name of a file that contains USER:PASSWORD: %w", failed.Err)
	}
	if err != nil {
		return "", err
	}
	login, err := userfile.Secret(text)
	if err == nil && login == "" {
		err = fmt.Errorf("%s is empty: want USER:PASSWORD", file)
	}
	return login, err
}
