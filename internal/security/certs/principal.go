package certs

import (
	"crypto/x509"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/language"
)

var (
	// ErrNoRule indicates that no mapping rule matches a certificate's subject.
	ErrNoRule = errors.New("no rule in ssl.principal.mapping.rules matches the certificate's subject")
	// ErrExpression indicates that a rule uses an expression that Ottla does not support, but that may be valid in
	// Kafka. The caller can ignore this error if it does not request client certificates, because the rules are then
	// unused.
	ErrExpression = errors.New("unsupported expression")
)

// Principals parses the value of ssl.principal.mapping.rules, a comma-separated list of rules. Each is DEFAULT or
// RULE:PATTERN/REPLACEMENT/, optionally followed by L or U for lower or upper case. The returned function maps a
// certificate to a principal, TYPE:NAME. notes contains warnings about rules that Kafka accepts, but that are probably
// mistakes.
func Principals(text string) (name func(*x509.Certificate) (string, error), notes []string, err error) {
	rules, notes, err := parseRules(text)
	if err != nil {
		return nil, nil, err
	}
	return func(c *x509.Certificate) (string, error) {
		name, err := distinguishedName(c.RawSubject)
		if err != nil {
			return "", err
		}
		mapped, err := rules.apply(name)
		return "User:" + mapped, err
	}, notes, nil
}

// rules is a list of mapping rules. The first one that matches a subject applies.
type rules []rule

// unportableChars lists characters that Java and Go match differently: line terminators, which a dot does not match in
// Java, and two letters that only Go's (?i) treats as s and k.
const unportableChars = "\n\r\u0085\u2028\u2029\u017f\u212a"

func (all rules) apply(name string) (string, error) {
	for _, r := range all {
		if mapped, ok := r.apply(name); ok {
			return mapped, nil
		}
	}
	return "", fmt.Errorf("%w: %q", ErrNoRule, name)
}

// rule maps the certificate subjects that it matches to user names.
type rule struct {
	whole       *regexp.Regexp // matches the whole subject; nil for DEFAULT, which keeps any subject unchanged
	first       *regexp.Regexp // finds the first match in a subject
	next        *regexp.Regexp // skips one character, then captures the next match as group 1
	replacement []replacementPart
	convertCase func(string) string // converts the case of the result; may be nil
}

func parseRules(text string) (out rules, notes []string, err error) {
	for rest := strings.TrimSpace(text); rest != ""; {
		var r rule
		var note string
		if after, ok := strings.CutPrefix(rest, ","); ok { // Kafka skips empty rules
			rest = strings.TrimSpace(after)
			continue
		} else if after, ok := strings.CutPrefix(rest, "DEFAULT"); ok {
			rest = after
		} else if after, ok := strings.CutPrefix(rest, "RULE:"); ok {
			if r, note, rest, err = parseRule(after); err != nil {
				return nil, nil, err
			}
		} else {
			return nil, nil, fmt.Errorf("%q: a rule must be DEFAULT or RULE:PATTERN/REPLACEMENT/, optionally followed by L or U for lower or upper case", rest)
		}
		rest = strings.TrimSpace(rest)
		if rest != "" && rest[0] != ',' {
			return nil, nil, fmt.Errorf("%q: there must be a comma between two rules", rest)
		}
		rest = strings.TrimSpace(strings.TrimPrefix(rest, ","))
		out = append(out, r)
		if note != "" {
			notes = append(notes, note)
		}
	}
	return out, notes, nil
}

// parseRule parses the text after "RULE:", and returns the rule and the remaining input.
func parseRule(text string) (r rule, note, rest string, err error) {
	pattern, after, ok := cutSlash(text)
	replacement, rest, closed := cutSlash(after)
	if !ok || !closed {
		return r, "", "", fmt.Errorf("RULE:%s: a slash is missing; want RULE:PATTERN/REPLACEMENT/, optionally followed by L or U", text)
	}
	r.first, err = regexp.Compile(pattern)
	if err == nil {
		err = checkPattern(pattern)
	}
	if isInvalidInJava(err) {
		return r, "", "", fmt.Errorf("RULE:%s/%s/: %w", pattern, replacement, err)
	}
	if err != nil {
		return r, "", "", fmt.Errorf("RULE:%s/%s/: %w: patterns are Go regular expressions, which lack some Java features: %w",
			pattern, replacement, ErrExpression, err)
	}
	r.whole = regexp.MustCompile(`\A(?:` + pattern + `)\z`)
	r.next = regexp.MustCompile(`\A(?s:.)(?s:.*?)(` + pattern + `)`)
	if r.replacement, note, err = parseReplacement(replacement, r.first.SubexpNames()); err != nil {
		return r, "", "", fmt.Errorf("RULE:%s/%s/: %w: %w", pattern, replacement, ErrExpression, err)
	}
	if note != "" {
		note = fmt.Sprintf("RULE:%s/%s/: %s", pattern, replacement, note)
	}
	switch {
	case strings.HasPrefix(rest, "L"):
		// Create a Caser for each call, because it is stateful.
		r.convertCase = func(s string) string { return cases.Lower(language.English).String(s) }
		rest = rest[1:]
	case strings.HasPrefix(rest, "U"):
		r.convertCase = func(s string) string { return cases.Upper(language.English).String(s) }
		rest = rest[1:]
	}
	return r, note, rest, nil
}

// cutSlash splits text at the first unescaped slash.
func cutSlash(text string) (before, after string, found bool) {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '/':
			return text[:i], text[i+1:], true
		}
	}
	return text, "", false
}

// apply maps a name if the pattern matches all of it. Like Java's replaceAll, it replaces every match, including an
// empty match directly after another. A pattern never matches a name that contains unportableChars.
func (r *rule) apply(name string) (string, bool) {
	if r.whole == nil {
		return name, true
	}
	if strings.ContainsAny(name, unportableChars) || !r.whole.MatchString(name) {
		return "", false
	}
	var out strings.Builder
	end := 0
	for match := r.first.FindStringSubmatchIndex(name); match != nil; match = r.after(name, match) {
		out.WriteString(name[end:match[0]])
		for _, p := range r.replacement {
			out.WriteString(p.text)
			// A group that took no part in the match adds nothing.
			if g := 2 * p.group; g >= 0 && match[g] >= 0 {
				out.WriteString(name[match[g]:match[g+1]])
			}
		}
		end = match[1]
	}
	out.WriteString(name[end:])
	if r.convertCase != nil {
		return r.convertCase(out.String()), true
	}
	return out.String(), true
}

// The after method returns the submatch indexes of the next match in name, given those of the previous match, or nil if
// there is none. The search starts one character early, so that assertions such as ^ and \b see the preceding
// character.
func (r *rule) after(name string, last []int) []int {
	from := last[1]
	if last[0] == last[1] {
		if from == len(name) {
			return nil
		}
		_, width := utf8.DecodeRuneInString(name[from:])
		from += width
	}
	_, width := utf8.DecodeLastRuneInString(name[:from])
	match := r.next.FindStringSubmatchIndex(name[from-width:])
	if match == nil {
		return nil
	}
	match = match[2:] // drop the outer match, which includes the skipped text
	for i := range match {
		if match[i] >= 0 {
			match[i] += from - width
		}
	}
	return match
}
