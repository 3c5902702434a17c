package manager

import (
	"regexp/syntax"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/security/acl"
)

// expects returns the value of access.Rules.Expects for the standby of a cluster, or nil if its patterns are unknown.
func (m *standbyManager) expects(clusterID string) func(acl.Rule) bool {
	sources := m.sources()
	cs := filter(m.copies().active(), func(c topicCopy) bool {
		return c.rules().addsTopics && sources[c.Source].ClusterID == clusterID
	})
	ps, _ := cs.startPatterns()
	for key, s := range m.storedStandbys() { // A standby may have no copy.
		if kept, err := compile(patternsOf(s.Scopes)); err == nil && sources[key].ClusterID == clusterID {
			ps = append(ps, kept...)
		}
	}
	if len(ps) == 0 {
		return nil
	}
	var programs []*syntax.Prog
	for _, p := range ps {
		programs = append(programs, programOf(p.String()))
	}
	return func(r acl.Rule) bool {
		if r.Pattern == kmsg.ACLResourcePatternTypePrefixed {
			return slices.ContainsFunc(programs, func(p *syntax.Prog) bool { return mayStartWith(p, r.Name) })
		}
		return r.Name == acl.AnyName || ps.match(r.Name)
	}
}

// programOf compiles a pattern that package regexp has accepted.
func programOf(pattern string) *syntax.Prog {
	parsed, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return program
}

// mayStartWith reports whether a program can match a name with the prefix. It assumes that assertions such as \b hold.
func mayStartWith(p *syntax.Prog, prefix string) bool {
	states := []uint32{uint32(p.Start)}
	for _, char := range prefix {
		var next []uint32
		seen := map[uint32]bool{}
		// The list grows during the loop, by the states that can be reached without consuming the character.
		for i := 0; i < len(states); i++ {
			if seen[states[i]] {
				continue
			}
			seen[states[i]] = true
			switch inst := &p.Inst[states[i]]; inst.Op {
			case syntax.InstAlt, syntax.InstAltMatch:
				states = append(states, inst.Out, inst.Arg)
			case syntax.InstCapture, syntax.InstEmptyWidth, syntax.InstNop:
				states = append(states, inst.Out)
			case syntax.InstRune, syntax.InstRune1, syntax.InstRuneAny, syntax.InstRuneAnyNotNL:
				if inst.MatchRune(char) {
					next = append(next, inst.Out)
				}
			case syntax.InstMatch, syntax.InstFail: // No character can follow these.
			}
		}
		states = next
	}
	return len(states) > 0
}
