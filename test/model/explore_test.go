package model

import (
	"hash/maphash"
	"slices"
	"strings"
	"testing"
)

// A step leads to a state. If wrong is set, that state must never be reached.
type step[S comparable] struct {
	to           S
	label, wrong string
}

// explore visits all states, the nearest first. It stops at the first wrong step, and returns the run that leads there.
func explore[S comparable](start S, next func(S, func(step[S]))) (states int, run []string) {
	seed := maphash.MakeSeed() // states are distinguished by 64 bits of their hash
	all, parent, seen := []S{start}, []int32{-1}, map[uint64]struct{}{maphash.Comparable(seed, start): {}}
	for i := 0; i < len(all) && run == nil; i++ {
		next(all[i], func(x step[S]) {
			if x.wrong != "" && run == nil {
				run = []string{x.wrong, x.label}
			}
			key := maphash.Comparable(seed, x.to)
			if _, known := seen[key]; !known {
				seen[key] = struct{}{}
				all, parent = append(all, x.to), append(parent, int32(i))
			}
		})
		for at := i; run != nil && parent[at] >= 0; at = int(parent[at]) {
			found := false
			next(all[parent[at]], func(x step[S]) {
				if x.to == all[at] && !found {
					run, found = append(run, x.label), true
				}
			})
		}
	}
	slices.Reverse(run)
	return len(all), run
}

// report checks the result of explore.
func report(t *testing.T, name string, breaks bool, states int, run []string) {
	t.Helper()
	t.Logf("%s: %d states\n%s", name, states, strings.Join(run, "\n"))
	if breaks != (run != nil) {
		t.Errorf("%s: found a violation: %v, want %v", name, run != nil, breaks)
	}
}
