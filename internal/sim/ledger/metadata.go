package ledger

import (
	"fmt"
	"slices"
	"strconv"
)

// This file compares the metadata of committed offsets, in which applications such as Kafka Streams keep state.

func offsetName(group string, p Place) string {
	return fmt.Sprintf("the offset of group %s in %v", group, p)
}

// Annotate gives the latest write of an offset unique metadata, which the caller must commit with it. It returns nil if
// the ledger has no such write.
func (l *Ledger) Annotate(group string, p Place, offset int64) *string {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	name := offsetName(group, p)
	i := slices.IndexFunc(l.values, func(v *Value) bool { return v.Name == name })
	if i < 0 {
		return nil
	}
	writes := l.values[i].Writes
	for n, w := range slices.Backward(writes) {
		if w.Value == strconv.FormatInt(offset, 10) && !w.observed {
			if w.metadata == "" {
				writes[n].metadata = fmt.Sprintf("commit %d of %s in %v", n, group, p)
			}
			return new(writes[n].metadata)
		}
	}
	return nil
}

// judgeMetadata fails unless the offset was committed with that metadata. It leaves an offset that no client has
// committed to Judge.
func (v *Value) judgeMetadata(offset int64, got string) error {
	var want []string
	for _, w := range v.Writes {
		if w.Value == strconv.FormatInt(offset, 10) && !w.observed && w.Fate != FateRefused {
			want = append(want, w.metadata)
		}
	}
	if len(want) == 0 || slices.Contains(want, got) {
		return nil
	}
	return RuleVanishes.Broken("%s is %d with the metadata %q, want one of %q", v.Name, offset, got, want)
}

var excuseAdjustedOffset = NewExcuse("a copy moves an offset into its log, without new metadata",
	"The offset was missing, below the start, or after the end, and equals another commit's only by chance: docs/reference/migration.md#offsets-on-a-standby.")

// checkMetadata judges what the client's cluster has returned for an offset.
func (k *Client) checkMetadata(v *Value, offset int64, got string) error {
	l := k.L
	l.Mu.Lock()
	wrong := v.judgeMetadata(offset, got)
	raised := got == "" && v.atStart[strconv.FormatInt(offset, 10)]
	mayBeCopy := k.C != l.C || !l.Disrupted.IsZero() || raised
	lowered := !l.Disrupted.IsZero() && slices.ContainsFunc(v.Writes, func(w Write) bool {
		committed, _ := strconv.ParseInt(w.Value, 10, 64) // It is 0 for a deletion.
		return w.metadata == got && committed > offset
	})
	l.Mu.Unlock()
	if wrong == nil || !mayBeCopy {
		return wrong
	}
	if !lowered && !raised {
		start, err := k.logStart(v.Place)
		if err != nil {
			return err
		}
		if offset > start {
			return wrong
		}
	}
	excuseAdjustedOffset.Use()
	return nil
}
