package history

import (
	"fmt"
	"strings"

	"ottla/internal/sim/ledger"
)

// excuseUses has the number of uses of each excuse, by its name.
type excuseUses map[string]int64

// usedExcuses returns the excuses that this process has used.
func usedExcuses() excuseUses {
	uses := excuseUses{}
	for _, e := range ledger.Excuses() {
		if n := e.Uses(); n > 0 {
			uses[e.Name] = n
		}
	}
	return uses
}

// String also lists the excuses that were never used: the histories do not get there, or do not need them.
func (uses excuseUses) String() string {
	var text strings.Builder
	for _, e := range ledger.Excuses() {
		fmt.Fprintf(&text, "%8d  %s\n%10s  %s\n", uses[e.Name], e.Name, "", e.Reason)
	}
	return text.String()
}
