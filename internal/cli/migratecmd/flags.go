package migratecmd

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"ottla/internal/base/loopback"
	"ottla/internal/base/phrase"
	"ottla/internal/cli/connect"
	"ottla/internal/client/connection"
	"ottla/internal/protocol/migrate"
)

// migrateRateMin is the lowest --rate in bytes per second. A lower one has probably lost its unit.
const migrateRateMin = 1 << 10

// migration is one subcommand of migrate.
type migration struct {
	*connect.Client // of the target
	operation       migrate.Operation
	from            connect.Flags
	topics          []string
	rate            string
	force           bool
	dryRun          bool
	accept          []string
	groupNames      []string
	noACLs          bool
	noQuotas        bool
	standby         bool
	as              string

	login sourceLogin

	switches string // --no-acls, --no-quotas and --standby as given; with =false they undo an earlier start
	pending  string // the broker's last report while the operation was running
}

func (m *migration) needsSource() bool {
	return m.operation == migrate.Check || m.operation == migrate.Start
}

func (m *migration) addFlags(p *pflag.FlagSet) {
	p.StringArrayVar(&m.topics, "topics", nil,
		"regular expressions that match whole topic names, separated by commas; repeatable")
	if m.needsSource() || m.operation == migrate.Status || m.operation == migrate.Resume {
		p.StringVar(&m.from.Bootstrap, "from", "", "brokers of the source as HOST:PORT, separated by commas")
		p.StringVar(&m.from.Config, "from-config", "",
			"file with the source's connection settings, in the format of --config")
		p.StringArrayVar(&m.from.X, "from-set", nil,
			"connection setting of the source as KEY=VALUE, with the keys of -X; repeatable")
	}
	if m.needsSource() {
		p.StringVar(&m.rate, "rate", "", "maximum bytes per second to read from the source, such as 50MB; 0 removes the limit")
		p.StringArrayVar(&m.groupNames, "groups", nil,
			"copy only the offsets of these groups, in the form of --topics (default all)")
		p.BoolVar(&m.noACLs, "no-acls", false, "do not copy or compare ACLs")
		p.BoolVar(&m.noQuotas, "no-quotas", false, "do not copy or compare quotas")
		p.BoolVar(&m.standby, "standby", false, "keep copying new topics that match, ACLs and quotas, so that the source may die at any time")
		p.StringVar(&m.as, "as", "", "restore the one selected topic of a backup under this name")
		p.StringSliceVar(&m.accept, "accept", nil, "accept a risk of this `KIND`; the only kind is records: a restore may lack records, or an unverified copy may keep erased keys")
	}
	if m.operation == migrate.Resume {
		p.StringSliceVar(&m.accept, "accept", nil,
			"follow the source in spite of differences of these kinds: "+strings.Join(resumeKinds, ", "))
	}
	if m.operation == migrate.Finish {
		p.BoolVar(&m.force, "force", false, "open the topics even without the source; records that it cannot deliver will be missing")
		p.BoolVar(&m.dryRun, "dry-run", false, "only list the differences; the exit code is 1 if finish would refuse one")
		p.StringSliceVar(&m.accept, "accept", nil,
			"finish in spite of blocking differences of these kinds: "+strings.Join(kindNames(), ", "))
	}
}

// request builds the request from the flags. All its errors are usage errors.
func (m *migration) request(p *pflag.FlagSet) (r migrate.Request, err error) {
	r = migrate.Request{Operation: m.operation, Force: m.force, DryRun: m.dryRun, As: m.as}
	for _, name := range []string{"from", "from-config", "rate", "as"} {
		if p.Changed(name) && strings.Trim(p.Lookup(name).Value.String(), " ,") == "" {
			return r, fmt.Errorf("--%s is empty; check for an unset shell variable", name)
		}
	}
	if r.Topics, err = m.patterns(); err != nil {
		return r, err
	}
	if err := m.addChoices(p, &r); err != nil {
		return r, err
	}
	// Without --rate the field remains nil, which differs from 0, the removal of the limit.
	if m.rate != "" {
		var rate int64
		if m.rate != "0" {
			if rate, err = phrase.ParseSize(strings.TrimSuffix(m.rate, "/s")); err != nil || rate < migrateRateMin {
				return r, fmt.Errorf("--rate %s: want a whole number with a unit, such as 50MB or 500KB, or 0 for no limit", phrase.Typed(m.rate))
			}
		}
		r.BytesPerSecond = &rate
	}
	if m.needsSource() || p.Changed("from") || p.Changed("from-config") || p.Changed("from-set") {
		if r.Source, err = m.source(); err != nil {
			return r, errors.New(sourceWords.Replace(err.Error()))
		}
	}
	return r, nil
}

// resumeKinds are the kinds of differences that resume can accept. Other records are never among them.
var resumeKinds = []string{string(migrate.OfSettings), string(migrate.OfAccess), string(migrate.OfQuotas)}

func kindNames() (names []string) {
	for _, kind := range migrate.Kinds {
		names = append(names, string(kind))
	}
	return names
}

// addChoices sets only the fields whose flags are given, because an older broker rejects those that it does not know.
func (m *migration) addChoices(p *pflag.FlagSet, r *migrate.Request) (err error) {
	if p.Changed("accept") && len(m.accept) == 0 {
		return errors.New("--accept is empty; check for an unset shell variable")
	}
	for _, name := range m.accept {
		name = strings.TrimSpace(name)
		if m.needsSource() && name != string(migrate.OfRecords) {
			return fmt.Errorf("--accept %s: %s accepts only %s; the other kinds are for finish",
				phrase.Typed(name), m.operation, migrate.OfRecords)
		}
		if m.operation == migrate.Resume && !slices.Contains(resumeKinds, name) {
			return fmt.Errorf("--accept %s: resume accepts only %s", phrase.Typed(name), phrase.List(resumeKinds))
		}
		if !slices.Contains(kindNames(), name) {
			return fmt.Errorf("--accept %s: the kinds of differences are %s",
				phrase.Typed(name), phrase.List(kindNames()))
		}
		r.Accept = append(r.Accept, migrate.Kind(name))
	}
	// A switch is also recorded in m.switches, for the commands that the report suggests.
	given := func(flag string, value, meaning bool) *bool {
		if !p.Changed(flag) {
			return nil
		}
		m.switches += " --" + flag
		if !value {
			m.switches += "=false"
		}
		return &meaning
	}
	r.ACLs = given("no-acls", m.noACLs, !m.noACLs)
	r.Quotas = given("no-quotas", m.noQuotas, !m.noQuotas)
	r.Standby = given("standby", m.standby, m.standby)
	r.Groups, err = m.patternsOf("--groups", m.groupNames)
	return err
}

// sourceWords adapts a message about connection settings to the flags of the source.
var sourceWords = strings.NewReplacer(
	"-X ", "--from-set ", "-X:", "--from-set:", "--config", "--from-config",
	"in the environment", "in --from-config",
)

// source returns the connection to the source. It ignores Kafka's variables, which describe the target.
func (m *migration) source() (*migrate.Connection, error) {
	s := &connection.Settings{}
	if err := m.from.Apply(s); err != nil {
		return nil, err
	}
	if len(s.Brokers) == 0 {
		return nil, errors.New("specify the cluster that has the topics now with --from HOST:PORT")
	}
	m.from.NoteIgnored(m.Env.Stderr, s)
	// Until chooseLogin has asked the broker, assume that it renews tokens, so that no token is requested in vain.
	m.login.settings = s
	s.DelegateTokens = true
	s.DelegateAWS = true
	return portable(s)
}

func portable(s *connection.Settings) (*migrate.Connection, error) {
	settings, secrets, err := s.Portable()
	if err != nil {
		return nil, fmt.Errorf("the source: %w", err)
	}
	return &migrate.Connection{Brokers: s.Brokers, Settings: settings, Secrets: secrets}, nil
}

// isExposed reports whether requests to the target may cross a network unencrypted.
func (m *migration) isExposed() bool {
	s, err := m.Settings(m.Env.Environ)
	if err != nil {
		return true
	}
	encrypted, _ := s.TLS()
	return encrypted == nil && slices.ContainsFunc(s.Brokers, func(address string) bool {
		host, _, _ := net.SplitHostPort(address)
		return !loopback.IsHost(host)
	})
}

// globStar matches a * that repeats nothing or a single letter, as in a shell's pattern.
var globStar = regexp.MustCompile(`(^|(?:^|[^\\])[\w-])\*`)

func (m *migration) patterns() (all []string, err error) {
	if len(m.topics) == 0 && m.operation != migrate.Status {
		return nil, errors.New("--topics is required, for example --topics 'mail.*'; '.*' selects all topics")
	}
	return m.patternsOf("--topics", m.topics)
}

func (m *migration) patternsOf(flag string, lists []string) (all []string, err error) {
	for _, list := range lists {
		patterns := splitPatterns(list)
		if len(patterns) == 0 {
			return nil, fmt.Errorf("%s is empty; check for an unset shell variable", flag)
		}
		all = append(all, patterns...)
	}
	for _, pattern := range all {
		_, err := regexp.Compile(pattern)
		// A shell's pattern such as mail* is often a valid expression too, with another meaning. It then gets only a
		// warning.
		if meant := globStar.ReplaceAllString(pattern, "$1.*"); meant != pattern {
			hint := fmt.Sprintf("%s takes regular expressions: did you mean %s instead of %s?",
				flag, phrase.ShellWord(meant), phrase.ShellWord(pattern))
			if err != nil {
				return nil, errors.New(hint)
			}
			m.PrintWarning(hint)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", flag, err)
		}
	}
	return all, nil
}

// splitPatterns splits a list of regular expressions at the commas outside of brackets, so that a{1,2} is one.
func splitPatterns(list string) (patterns []string) {
	start := 0
	depth := 0
	for i := 0; i < len(list); i++ {
		switch list[i] {
		case '\\':
			i++ // An escaped character is neither a bracket nor a separator.
		case '{', '[', '(':
			depth++
		case '}', ']', ')':
			depth--
		case ',':
			if depth <= 0 {
				patterns = append(patterns, strings.TrimSpace(list[start:i]))
				start = i + 1
			}
		}
	}
	return slices.DeleteFunc(append(patterns, strings.TrimSpace(list[start:])), func(p string) bool { return p == "" })
}

// command returns the command line of another step, for the same topics and clusters. If the user has selected no
// topics, it selects those in names.
func (m *migration) command(operation migrate.Operation, names ...string) string {
	line := "ottla migrate " + string(operation)
	starts := operation == migrate.Start || operation == migrate.Check
	if starts {
		line += connectionWords(&m.from, "--from", "--from-config", "--from-set")
		if m.rate != "" {
			line += " --rate " + phrase.ShellWord(m.rate)
		}
		if len(m.groupNames) > 0 {
			line += " --groups " + phrase.ShellWord(strings.Join(m.groupNames, ","))
		}
		line += m.switches
		if m.as != "" {
			line += " --as " + phrase.ShellWord(m.as)
		}
	}
	// The flag has one meaning for check and start, and another for finish.
	sameMeaning := operation == m.operation || (starts && m.needsSource())
	if sameMeaning && len(m.accept) > 0 {
		line += " --accept " + phrase.ShellWord(strings.Join(m.accept, ","))
	}
	if operation != migrate.Status {
		line += " --topics " + m.topicsWord(names)
	}
	line += m.targetWords()
	if operation == migrate.Finish && m.force {
		line += " --force"
	}
	return line
}

// topicsWord returns the value of --topics in a suggested command: the user's patterns, or else names if they are few.
func (m *migration) topicsWord(names []string) string {
	switch {
	case len(m.topics) > 0:
		return phrase.ShellWord(strings.Join(m.topics, ","))
	case len(names) > 0 && len(names) <= namesShown:
		return phrase.ShellWord(regexp.QuoteMeta(strings.Join(names, ",")))
	default:
		return "PATTERN"
	}
}

// withoutAccess returns the same command with --no-acls and --no-quotas, except for one that the user has set.
func (m *migration) withoutAccess() *migration {
	safe := *m
	for _, flag := range []string{" --no-acls", " --no-quotas"} {
		if !strings.Contains(safe.switches, flag) {
			safe.switches += flag
		}
	}
	return &safe
}

func (m *migration) targetWords() string {
	return connectionWords(&m.Flags, "-b", "--config", "-X")
}

// connectionWords repeats the flags under the given names, for a command that the user pastes. It omits possible
// secrets.
func connectionWords(f *connect.Flags, bootstrap, config, set string) (line string) {
	if strings.Contains(f.Bootstrap, "@") {
		line += " " + bootstrap + " ..."
	} else if f.Bootstrap != "" {
		line += " " + bootstrap + " " + phrase.ShellWord(f.Bootstrap)
	}
	if f.Config != "" {
		line += " " + config + " " + phrase.ShellWord(f.Config)
	}
	if len(f.X) > 0 {
		line += " " + set + " ..."
	}
	return line
}
