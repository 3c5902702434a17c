package usage

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ottla/internal/cli/scripts"
)

// NeverSuggested lists the commands that generate load, delete something, take a broker out of service or rule out a
// rollback. People run a suggestion without reading its help, so a wrong guess must be harmless.
var NeverSuggested = []string{
	"storm", "probe", "start", "delete", "delete-records", "remove", "abort", "forget", "forget-database", "drain",
	"finish", "upgrade", "delete-offsets",
}

// deletingWords get no suggestion, not even by spelling.
var deletingWords = []string{
	"delete", "remove", "rm", "del", "drop", "destroy", "purge", "clear", "truncate", "erase", "revoke",
}

const howToStop = "to stop a broker, press Ctrl-C in its terminal or send it SIGTERM; `ottla serve` starts it again"

// HowToLogIn is the advice if the listener cannot be asked. Ottla enables this mechanism by default.
const HowToLogIn = "to log in, add -X user=NAME -X pass=PASSWORD -X sasl.mechanism=SCRAM-SHA-512"

// Redirect is the hint for words that people try as a subcommand, although another command does their job, or none.
// Either Command or Advice is set.
type Redirect struct {
	Parents []string // the commands after which the hint applies
	Words   []string // the unknown subcommands
	Command string   // the command to suggest, without "ottla"
	Advice  string   // what to do if no command fits
}

// Redirects take precedence over all other suggestions. The first row that matches applies.
var Redirects = []Redirect{
	{
		Parents: []string{"ottla", "broker", "cluster"},
		Words:   []string{"start", "run", "up", "server", "launch", "daemon", "init"},
		Command: "serve",
	},
	{
		Parents: []string{"ottla", "broker", "cluster"},
		Words:   []string{"stop", "down", "shutdown", "kill", "quit", "exit", "restart"},
		Advice:  howToStop,
	},
	{
		Parents: []string{"ottla", "broker", "cluster"},
		Words:   []string{"health", "healthcheck", "ping"},
		Command: "ready",
	},
	{Parents: []string{"ottla", "broker"}, Words: []string{"status"}, Command: "broker list"},
	{
		Parents: []string{"ottla", "cluster"},
		Words:   []string{"info", "metadata", "nodes", "node", "members"},
		Command: "broker list",
	},
	{
		Parents: []string{"cluster"},
		Words:   []string{"list", "ls", "describe", "show", "brokers"},
		Command: "broker list",
	},
	{
		Parents: []string{"ottla", "topic"},
		Words:   []string{"send", "write", "publish", "pub", "put", "push"},
		Command: "produce",
	},
	{
		Parents: []string{"ottla", "topic"},
		Words:   []string{"read", "tail", "cat", "subscribe", "sub", "receive", "fetch", "peek", "messages", "records"},
		Command: "consume",
	},
	{Parents: []string{"ottla"}, Words: []string{"list", "ls"}, Command: "topic list"},
	{Parents: []string{"ottla"}, Words: []string{"create", "new", "add"}, Command: "topic create"},
	{Parents: []string{"ottla"}, Words: []string{"describe", "show", "partitions"}, Command: "topic describe"},
	{Parents: []string{"ottla"}, Words: []string{"alter", "retention"}, Command: "topic alter"},
	{Parents: []string{"ottla"}, Words: []string{"lag", "offsets"}, Command: "group describe"},
	{Parents: []string{"ottla"}, Words: []string{"consumers"}, Command: "group list"},
	{
		Parents: []string{"ottla"},
		Words:   []string{"reset", "reset-offsets", "seek", "rewind"},
		Command: "group reset-offsets",
	},
	{Parents: []string{"ottla"}, Words: []string{"config", "settings"}, Command: "broker describe"},
	{Parents: []string{"ottla"}, Words: []string{"ui", "web", "gui", "dashboard"}, Command: "console"},
	{Parents: []string{"ottla"}, Words: []string{"registry", "schema-registry", "subjects"}, Command: "schema"},
	{Parents: []string{"ottla"}, Words: []string{"backup", "export"}, Command: "cluster export"},
	{Parents: []string{"ottla"}, Words: []string{"store"}, Command: "cluster"},
	{Parents: []string{"ottla"}, Words: []string{"mirror"}, Command: "migrate"},
	{Parents: []string{"ottla", "user"}, Words: []string{"permissions", "grant"}, Command: "acl"},
	{Parents: []string{"ottla", "user"}, Words: []string{"login", "signin", "auth", "connect"}, Advice: HowToLogIn},
}

// hint returns the text to append to the error about an unknown subcommand of parent.
func (r Redirect) hint(parent *cobra.Command) string {
	switch {
	case r.Advice != "":
		return ": " + r.Advice
	case parent.HasParent(): // Without "ottla", the suggestion would read as a subcommand of parent.
		return " (did you mean `ottla " + r.Command + "`?)"
	}
	return " (did you mean " + r.Command + "?)"
}

// commandSynonyms lists words of the same meaning. For one of them, the suggestion is the first that is a subcommand.
var commandSynonyms = [][]string{
	{"list", "top", "ls", "all"},
	{
		"describe", "show", "status", "list", "ls", "get", "info", "inspect", "view", "details", "stat", "stats", "lag",
		"offsets", "members",
	},
	{"create", "add", "register", "set", "new", "make", "grant", "allow", "put"},
	{"alter", "set", "config", "password", "update", "edit", "modify", "change", "configure", "passwd"},
	{"reset-offsets", "seek", "rewind"},
	{"check", "test", "verify", "validate"},
	{"export", "backup"},
	{"import", "restore"},
	{"grow", "scale", "expand"},
}

// SuggestCommand returns the text to append to the error about an unknown subcommand of parent, or "". It searches by
// meaning first, and then by spelling.
func SuggestCommand(parent *cobra.Command, name string) string {
	name = strings.ToLower(name)
	for _, r := range Redirects {
		if slices.Contains(r.Parents, parent.Name()) && slices.Contains(r.Words, name) {
			return r.hint(parent)
		}
	}
	meant := subcommandByMeaning(parent, name)
	if meant == nil && !slices.Contains(deletingWords, name) {
		meant = subcommandBySpelling(parent, name)
	}
	if meant == nil || slices.Contains(NeverSuggested, meant.Name()) {
		return ""
	}
	return " (did you mean " + meant.Name() + "?)"
}

// subcommandByMeaning returns the subcommand of parent that is a synonym of name, or nil.
func subcommandByMeaning(parent *cobra.Command, name string) *cobra.Command {
	for _, synonyms := range commandSynonyms {
		if !slices.Contains(synonyms, name) {
			continue
		}
		for _, word := range synonyms {
			c := scripts.Subcommand(parent, word)
			if c != nil && c.IsAvailableCommand() {
				return c
			}
		}
	}
	return nil
}

// subcommandBySpelling returns the subcommand of parent whose name or alias is closest to name, or nil. Commands that
// are never suggested compete too, or their typos would get the second-best guess.
func subcommandBySpelling(parent *cobra.Command, name string) *cobra.Command {
	var known []string
	for _, c := range parent.Commands() {
		if c.IsAvailableCommand() {
			known = append(known, c.Name())
			known = append(known, c.Aliases...)
		}
	}
	return scripts.Subcommand(parent, closest(name, known))
}
