package ledger

import (
	"slices"
	"strings"
	"sync/atomic"
)

// Excuse is a named exception from the rules. Each hides some faults, so a search prints how often it used each.
type Excuse struct {
	Name   string
	Reason string // why a user would accept it, with the page of the manual that states it
	uses   atomic.Int64
}

// excuses is filled while the packages are initialized.
var excuses []*Excuse

// NewExcuse defines an excuse. It must initialize a variable of a package, next to the one place that uses it.
func NewExcuse(name, reason string) *Excuse {
	if slices.ContainsFunc(excuses, func(e *Excuse) bool { return e.Name == name }) {
		panic("BUG: two excuses have the name " + name)
	}
	e := &Excuse{Name: name, Reason: reason}
	excuses = append(excuses, e)
	return e
}

// Use counts that a check has passed only because of the excuse, or was omitted because of it. nil counts nothing.
func (e *Excuse) Use() {
	if e != nil {
		e.uses.Add(1)
	}
}

// Uses returns how often this process has used the excuse.
func (e *Excuse) Uses() int64 { return e.uses.Load() }

// Excuses returns all excuses, sorted by name.
func Excuses() []*Excuse {
	return slices.SortedFunc(slices.Values(excuses), func(a, b *Excuse) int { return strings.Compare(a.Name, b.Name) })
}
