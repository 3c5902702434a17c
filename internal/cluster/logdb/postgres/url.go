package postgres

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

const (
	// fsyncParameter accepts a server with fsync=off.
	fsyncParameter = "allow_fsync_off"
	// storageParameter declares that the server's storage is replicated synchronously, which counts as a synchronous
	// standby.
	storageParameter = "synchronous_storage"
)

// ownParameters are Ottla's own. Each is true or false.
var ownParameters = []string{fsyncParameter, storageParameter}

// parameters are the keys that a URL may have. pgconn would send any other to the server as a setting, so that a
// misspelled sslmode would go unnoticed until the password has been sent.
var parameters = []string{
	fsyncParameter, storageParameter,
	"application_name", "channel_binding", "connect_timeout", "dbname", "host", "max_protocol_version",
	"min_protocol_version", "options", "passfile", "password", "port", "require_auth", "service",
	"servicefile", "sslcert", "sslcertmode", "sslkey", "sslmode", "sslnegotiation", "sslpassword", "sslrootcert",
	"sslsni", "target_session_attrs", "user",
}

var (
	keywordPair = regexp.MustCompile(`(?s)^(\w+)\s*=\s*(?:'((?:[^'\\]|\\.)*)'|((?:[^\s'\\]|\\.)(?:[^\s\\]|\\.)*)|$)(?:\s+|$)`)
	escapedByte = regexp.MustCompile(`(?s)\\(.)`)
	portList    = regexp.MustCompile(`^(\d{0,5},)*\d{0,5}$`)
	// misplacedSecret matches a value that has swallowed a password, because a separator is missing.
	misplacedSecret = regexp.MustCompile(`(?i)password\s*=|://`)
)

// settings are the parameters of a URL or of a keyword string. They are parsed here, because pgconn quotes its input in
// errors, and cannot find the password in a malformed one.
type settings map[string]string

// CheckURL reports whether Open would accept a URL or a keyword string. It reads the files that this names, but does
// not connect. The error never includes a password.
func CheckURL(url string) error {
	_, err := check(url)
	return err
}

// Redact returns a URL with only the user, the hosts and the database of the given one.
func Redact(url string) string {
	s, err := parse(url)
	if err != nil {
		return "(an invalid URL)"
	}
	return s.redacted()
}

func check(text string) (settings, error) {
	s, err := parse(text)
	if err == nil {
		_, err = s.config()
	}
	if err != nil {
		return nil, fmt.Errorf("invalid URL of the database: %w", err)
	}
	return s, nil
}

func parse(text string) (s settings, err error) {
	text = strings.TrimSpace(text)
	if scheme, rest, _ := strings.Cut(text, "://"); rest != "" && (scheme == "postgres" || scheme == "postgresql") {
		s, err = parseURL(rest)
	} else {
		s, err = parseKeywords(text)
	}
	if err != nil {
		return nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(s)) {
		switch known := slices.Contains(parameters, key); {
		case !known && strings.Contains(strings.ToLower(text), "password"): // The key may be the end of a password.
			return nil, fmt.Errorf("a parameter is none of %s; a password may need quoting", strings.Join(parameters, ", "))
		case !known:
			return nil, fmt.Errorf("the parameter %q is none of %s", key, strings.Join(parameters, ", "))
		case strings.ContainsRune(s[key], 0):
			return nil, fmt.Errorf("the value of %s contains a zero byte", key)
		case !strings.HasSuffix(key, "password") && misplacedSecret.MatchString(s[key]):
			return nil, fmt.Errorf("the value of %s includes another parameter; check the separators", key)
		}
	}
	if strings.Contains(s["host"], "@") {
		return nil, errors.New("a host contains @")
	}
	if !portList.MatchString(s["port"]) {
		return nil, errors.New("a port is not a number")
	}
	if !slices.Contains([]string{"", "any", "primary", "read-write"}, s["target_session_attrs"]) {
		return nil, errors.New("target_session_attrs must allow a primary")
	}
	for _, key := range ownParameters {
		if !slices.Contains([]string{"", "true", "false"}, s[key]) {
			return nil, errors.New(key + " must be true or false")
		}
	}
	return s, nil
}

// parseURL parses the part of a URL after the scheme. Unlike net/url, it accepts a list of hosts.
func parseURL(rest string) (settings, error) {
	s := settings{}
	valid := true
	set := func(key, value string) {
		value, err := url.PathUnescape(value)
		valid = valid && err == nil
		if value != "" || !slices.Contains(parameters, key) {
			s[key] = value
		}
	}
	if user, after, found := strings.Cut(rest, "@"); found {
		if strings.ContainsAny(user, "/?") || strings.Contains(after, "@") { // The password's end is ambiguous.
			return nil, errors.New("write @ as %40, / as %2F and ? as %3F in the user, the password and the parameters")
		}
		user, password, _ := strings.Cut(user, ":")
		set("user", user)
		set("password", password)
		valid = valid && !strings.Contains(s["user"], ":") // An escaped separator would expose the password.
		rest = after
	}
	rest, query, _ := strings.Cut(rest, "?")
	addresses, database, _ := strings.Cut(rest, "/")
	set("dbname", database)
	var hosts, ports []string
	for address := range strings.SplitSeq(addresses, ",") {
		host, port, err := net.SplitHostPort(address)
		if err != nil {
			host = strings.Trim(address, "[]")
			valid = valid && (host != address || !strings.Contains(host, ":"))
		}
		hosts = append(hosts, host)
		ports = append(ports, port)
	}
	set("host", strings.Join(hosts, ","))
	if strings.Join(ports, "") != "" {
		set("port", strings.Join(ports, ","))
	}
	for pair := range strings.FieldsFuncSeq(query, func(r rune) bool { return r == '&' }) {
		key, value, found := strings.Cut(pair, "=")
		valid = valid && found
		set(key, value)
	}
	if !valid {
		return nil, errors.New("expected postgres://USER@HOST:PORT/DATABASE?KEY=VALUE, with % written as %25 and & as %26")
	}
	return s, nil
}

func parseKeywords(text string) (settings, error) {
	s := settings{}
	for text != "" || len(s) == 0 {
		match := keywordPair.FindStringSubmatch(text)
		if match == nil {
			return nil, errors.New("expected postgres://USER@HOST:PORT/DATABASE, or pairs such as host=HOST dbname='DATABASE'")
		}
		s[match[1]] = escapedByte.ReplaceAllString(match[2]+match[3], "$1")
		text = text[len(match[0]):]
	}
	return s, nil
}

func (s settings) redacted() string {
	hosts := strings.Split(s["host"], ",")
	ports := strings.Split(s["port"], ",")
	for i, host := range hosts {
		hosts[i] = url.PathEscape(host)
		if strings.Contains(host, ":") {
			hosts[i] = "[" + hosts[i] + "]"
		}
		if port := ports[min(i, len(ports)-1)]; port != "" { // A single port applies to all hosts.
			hosts[i] += ":" + port
		}
	}
	text := strings.Join(hosts, ",")
	if s["user"] != "" {
		text = url.User(s["user"]).String() + "@" + text
	}
	if s["dbname"] != "" {
		text += "/" + url.PathEscape(s["dbname"])
	}
	if s["service"] != "" {
		text += "?service=" + url.PathEscape(s["service"])
	}
	return "postgres://" + text
}

// config adds the PG* variables, and reads the password file and the certificates.
func (s settings) config() (*pgconn.Config, error) {
	var text strings.Builder
	quote := strings.NewReplacer(`\`, `\\`, `'`, `\'`)
	for key, value := range s {
		if !slices.Contains(ownParameters, key) {
			fmt.Fprintf(&text, "%s='%s' ", key, quote.Replace(value))
		}
	}
	password, err := s.filePassword()
	if err != nil {
		return nil, err
	}
	if password != "" {
		fmt.Fprintf(&text, "password='%s'", quote.Replace(password))
	}
	config, err := pgconn.ParseConfig(text.String())
	if e, ok := errors.AsType[*pgconn.ParseConfigError](err); ok {
		e.ConnString = "" // It may have the password.
		return nil, errors.New(strings.TrimPrefix(e.Error(), "cannot parse ``: "))
	}
	return config, err
}
