package history

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.yaml.in/yaml/v3"

	"ottla/internal/sim/world"
)

// This file parses the rules that Ottla ships for Prometheus, as far as they use simple forms of PromQL.

const alertRulesPath = "../../../deploy/prometheus/ottla.rules.yml"

// alertRule is an alert. If err is set, its expression has a form that the evaluator lacks.
type alertRule struct {
	name      string
	delay     time.Duration
	condition promExpr
	err       error
}

// alertRules returns the alerts in the order of the file.
var alertRules = sync.OnceValue(func() (all []*alertRule) {
	var file struct {
		Groups []struct {
			Rules []struct{ Alert, Record, Expr, For string }
		}
	}
	text, err := os.ReadFile(alertRulesPath)
	if err == nil {
		err = yaml.Unmarshal(text, &file)
	}
	if err != nil {
		panic("BUG: " + err.Error())
	}
	recorded := map[string]promExpr{}
	for _, group := range file.Groups {
		for _, r := range group.Rules {
			p := newPromParser(r.Expr, recorded)
			rule := &alertRule{name: r.Alert, condition: p.whole()}
			if r.For != "" {
				rule.delay = p.duration(r.For)
			}
			rule.err = p.err
			if r.Record == "" {
				all = append(all, rule)
			} else if p.err == nil {
				recorded[r.Record] = rule.condition
			}
		}
	}
	return all
})

var promToken = regexp.MustCompile(`\{[^}]*\}|\[[^\]]*\]|[\w:.]+|[=!<>]=|\S`)

// promLevels lists the binary operators, from the lowest precedence to the highest.
var promLevels = [][]string{
	{"or"}, {"and", "unless"}, {"==", "!=", "<", "<=", ">", ">="}, {"+", "-"}, {"*", "/"}, {"^"},
}

// promParser keeps its first error, after which it has no tokens left.
type promParser struct {
	tokens   []string
	recorded map[string]promExpr // the earlier recording rules that it can evaluate
	err      error
}

func newPromParser(text string, recorded map[string]promExpr) *promParser {
	return &promParser{tokens: promToken.FindAllString(text, -1), recorded: recorded}
}

func (p *promParser) fail(token string) {
	if p.err == nil {
		p.err = fmt.Errorf("the evaluator does not know %q", token)
	}
	p.tokens = nil
}

func (p *promParser) peek() string {
	if len(p.tokens) == 0 {
		return ""
	}
	return p.tokens[0]
}

func (p *promParser) next() string {
	token := p.peek()
	p.tokens = p.tokens[min(1, len(p.tokens)):]
	return token
}

func (p *promParser) accept(token string) bool {
	found := p.peek() == token
	if found {
		p.next()
	}
	return found
}

func (p *promParser) expect(token string) {
	if !p.accept(token) {
		p.fail(p.peek())
	}
}

func (p *promParser) whole() promExpr {
	x := p.binary(0)
	p.expect("")
	return x
}

func (p *promParser) duration(text string) time.Duration {
	if text == "1d" {
		return world.Day
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		p.fail(text)
	}
	return d
}

// grouping parses the labels after one of two keywords, of which the second lists those to leave out.
func (p *promParser) grouping(only, except string) (g labelFilter, found bool) {
	g.only = p.accept(only)
	if !g.only && !p.accept(except) {
		return g, false
	}
	for p.expect("("); p.err == nil && !p.accept(")"); p.accept(",") {
		g.names = append(g.names, p.next())
	}
	return g, true
}

func (p *promParser) binary(level int) promExpr {
	if level == len(promLevels) {
		return p.operand()
	}
	left := p.binary(level + 1)
	for slices.Contains(promLevels[level], p.peek()) {
		op := promOperator{symbol: p.next()}
		op.asNumber = p.accept("bool")
		op.match, _ = p.grouping("on", "ignoring")
		left = op.of(left, p.binary(level+1))
	}
	return left
}

func (p *promParser) operand() promExpr {
	token := p.next()
	if number, err := strconv.ParseFloat(token, 64); err == nil {
		return func(scrapeHistory) promVector { return promScalar(number) }
	}
	switch {
	case token == "(":
		defer p.expect(")")
		return p.binary(0)
	case token == "time":
		p.expect("(")
		p.expect(")")
		return func(s scrapeHistory) promVector { return promScalar(float64(s[len(s)-1].at.Unix())) }
	case promAggregates[token] != nil:
		by, found := p.grouping("by", "without")
		by.only = by.only || !found
		return aggregated(promAggregates[token], by, p.operand())
	case promRanges[token] != nil:
		p.expect("(")
		defer p.expect(")")
		x := p.selector(p.next())
		return overTime(promRanges[token], x, p.duration(strings.Trim(p.next(), "[]")))
	}
	return p.selector(token)
}

// selector parses a metric, whose name it has read, or the name of a recording rule.
func (p *promParser) selector(name string) promExpr {
	var wanted map[string]string
	if strings.HasPrefix(p.peek(), "{") && strings.Contains(p.peek(), "~") {
		p.fail(p.peek())
	}
	if strings.HasPrefix(p.peek(), "{") {
		wanted, _ = world.CutLabels(p.next())
	}
	if x := p.recorded[name]; x != nil {
		return selected(x, wanted)
	}
	// ALERTS is always empty here. The rules need it only for outages that last longer than a day.
	if name != "up" && name != "ALERTS" && !strings.HasPrefix(name, "ottla_") {
		p.fail(name)
	}
	return selected(promMetric(name), wanted)
}
