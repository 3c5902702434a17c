package usage

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/base/spelling"
	"ottla/internal/cli/scripts"
	"ottla/internal/storage/catalog"
)

// DidYouMean returns " (did you mean X?)" for the known name that was probably meant, or "". People follow a suggestion
// without reading the help, so none is better than a name that only looks similar.
func DidYouMean(name string, known []string) string {
	if best := closest(name, known); best != "" {
		return " (did you mean " + best + "?)"
	}
	return ""
}

// closest returns the known name that name is a slip or an abbreviation of, or "".
func closest(name string, known []string) string {
	if best := spelling.Closest(known, spelling.SlipMax, func(k string) int { return distance(name, k) }); best != "" {
		return best
	}
	return completion(name, known)
}

// scopes are the prefixes with which a broker's key is the default of a topic's or a group's key. Any other prefix
// changes the meaning: offsets.retention.ms is not retention.ms.
var scopes = []string{"log.", "log.cleaner.", "group.", "topic."}

// valueSynonyms has the words that people use for a value of a harmless filter.
var valueSynonyms = map[string][]string{"Ongoing": {"running", "open", "active"}}

// distance measures how far a typed name is from a known one.
func distance(name, known string) int {
	d := spelling.Slip(name, known)
	for _, scope := range scopes {
		if name == scope+known {
			d = min(d, 1)
		}
	}
	for _, synonym := range valueSynonyms[known] {
		d = min(d, spelling.Slip(name, synonym))
	}
	return d
}

// riskyWords mark the names that delete or skip data, widen a change, or turn off a safeguard. Such a name is suggested
// only for a slip, never for its first letters.
var riskyWords = []string{
	"accept", "all", "allow", "alter", "cleanup", "cluster", "default", "defaults", "delete", "deny", "execute",
	"force", "group", "internal", "latest", "move", "no", "permanent", "protected", "repair", "retention", "reuse",
	"roll", "share", "undo", "unset", "yes",
}

// completion returns the known name that starts with name, such as "reset-offsets" for "reset". It returns "" if there
// are unrelated candidates, or if the name is risky.
func completion(name string, known []string) string {
	candidates := slices.DeleteFunc(slices.Clone(known), func(k string) bool { return !strings.HasPrefix(k, name) })
	if len(name) < 3 || len(candidates) == 0 {
		return ""
	}
	first := slices.Min(candidates)
	last := slices.Max(candidates)
	isRisky := func(word string) bool { return slices.Contains(riskyWords, word) }
	if !strings.HasPrefix(last, first) || slices.ContainsFunc(spelling.Words(first), isRisky) {
		return ""
	}
	return first
}

// retentionWords matches keys that were meant to be retention.ms, whatever unit they name.
var retentionWords = regexp.MustCompile(
	`^(ttl|(log\.)?retention(\.(time|d|days?|h|hours?|m|mins?|minutes?|s|secs?|seconds?))?)$`)

// SuggestKey adds a suggestion to a broker's error about an unknown topic config key.
func SuggestKey(refused error, keys []string) error {
	known := catalog.TopicKeys()
	for _, key := range keys {
		if retentionWords.MatchString(key) && strings.HasSuffix(refused.Error(), "name: "+key) {
			return fmt.Errorf("%w (did you mean retention.ms? It takes a duration with a unit, such as 7d)", refused)
		}
		if key == "retention.size" && strings.HasSuffix(refused.Error(), key) {
			return fmt.Errorf("%w (did you mean retention.bytes?)", refused)
		}
		if !slices.Contains(known, key) && strings.Contains(refused.Error(), key) {
			return fmt.Errorf("%w%s", refused, DidYouMean(key, known))
		}
	}
	return refused
}

// SuggestBrokerKey names the only key of the retention time that a running broker can change, if it rejected another.
func SuggestBrokerKey(refused error, keys []string) error {
	for _, key := range keys {
		meansRetention := key == "retention.ms" || retentionWords.MatchString(key)
		isRejected := strings.HasSuffix(strings.TrimSuffix(refused.Error(), "]"), key)
		if meansRetention && isRejected {
			return fmt.Errorf("%w (did you mean log.retention.ms? It takes a duration with a unit, such as 7d)", refused)
		}
	}
	return refused
}

// CheckCommand reports an unknown command. It runs before flag parsing, which would otherwise complain about flags that
// are valid for the intended command.
func CheckCommand(root *cobra.Command, args []string) (*cobra.Command, error) {
	if len(args) == 0 || strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		return root, nil
	}
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd(args...)
	cmd, rest, err := root.Find(args)
	if err == nil && cmd.Name() == "help" {
		return CheckCommand(root, rest)
	}
	if err != nil || !cmd.HasSubCommands() {
		return cmd, err
	}
	wantsHelp := slices.Contains(rest, "--help") || slices.Contains(rest, "-h")
	if cmd != root && cmd.Runnable() && wantsHelp {
		return cmd, nil // show the command's help regardless of other arguments
	}
	return cmd, cmd.ValidateArgs(withoutFlags(cmd, rest))
}

// withoutFlags returns the positional arguments. Like cobra, it assumes that an unknown flag takes a value.
func withoutFlags(cmd *cobra.Command, args []string) (out []string) {
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		if !strings.HasPrefix(args[i], "-") {
			out = append(out, args[i])
		} else if takesNextArg(cmd, args[i]) {
			i++
		}
	}
	return out
}

// takesNextArg reports whether the argument after a flag is its value.
func takesNextArg(cmd *cobra.Command, flag string) bool {
	if strings.Contains(flag, "=") {
		return false
	}
	if name, long := strings.CutPrefix(flag, "--"); long {
		return !noValue(cmd.Flags().Lookup(name))
	}
	// A longer word, such as -n5, includes its value.
	return len(flag) == 2 && !noValue(cmd.Flags().ShorthandLookup(flag[1:]))
}

func noValue(f *pflag.Flag) bool { return f != nil && f.NoOptDefVal != "" }

// WrongFlag rewords a flag parsing error, and suggests an alternative for an unknown flag.
func WrongFlag(cmd *cobra.Command, err error) error {
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) {
		return flagError(err)
	}
	var known []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			known = append(known, "--"+f.Name)
		}
	})
	known = append(known, scripts.AliasNames(cmd)...)
	name := "--" + unknown.GetSpecifiedName()
	if short := unknown.GetSpecifiedShortnames(); len(short) > 1 { // a long flag with one dash, such as -topic
		name = "--" + short
	}
	switch instead := flagAdvice(cmd, name); {
	case instead != "":
		return fmt.Errorf("%w: %s", err, instead)
	case name == "--add-config" && slices.Contains(scripts.AliasNames(cmd), name):
		return fmt.Errorf("flag %s takes one KEY=VALUE; repeat the flag for more", name)
	case slices.Contains(scripts.AliasNames(cmd), name):
		return fmt.Errorf("flag %s: the value is missing or not supported", name)
	case utf8.RuneCountInString(name) == len("--x"): // spelling suggestions are useless for a single letter
		return fmt.Errorf("unknown flag: %s", name[1:])
	}
	return fmt.Errorf("%w%s", flagError(err), DidYouMean(name, known))
}

// goErrors are the words of pflag and of Go's parsers in the errors of flags, and what is said instead.
var goErrors = []struct {
	pattern *regexp.Regexp
	text    string
}{
	{regexp.MustCompile(`: must be true or false$`), ": want true or false"},
	// pflag says the same of a number that is out of range as of a word.
	{regexp.MustCompile(`^(invalid argument "[-+]?[1-9]\d*" .*): must be [a-z -]+ integer$`), "$1" + outOfRange},
	{regexp.MustCompile(`: must be ([a-z -]+ integer|a number)$`), ": want a number"},
	// The flags for lists return the errors of strconv.
	{regexp.MustCompile(`: strconv\.\w+: parsing ".*": value out of range$`), outOfRange},
	{regexp.MustCompile(`: strconv\.\w+: parsing ".*": invalid syntax$`), ": want a number"},
}

const outOfRange = ": the number is too large or too small"

// flagError puts what is wrong with a flag into words that name no part of Go.
func flagError(err error) error {
	text := err.Error()
	for _, g := range goErrors {
		if g.pattern.MatchString(text) {
			return errors.New(g.pattern.ReplaceAllString(text, g.text))
		}
	}
	return err
}
