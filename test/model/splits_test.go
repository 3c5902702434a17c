package model

import (
	"fmt"
	"testing"
)

// One partition goes from volume 0 to 1, and on to 2. Its old bytes are in one object of volume 0.

type volume struct {
	exists, serving bool
	has             bool  // the partition
	refers          bool  // its newest checkpoint refers to the object
	child           bool  // its newest checkpoint names a child
	fork            bool  // and is the one from which that child starts
	writes          uint8 // of the partition
}

type family struct {
	v            [3]volume
	acknowledged uint8
	// Of the sweep of volume 0: the volume that it reads next, plus one; the volumes that it found at its start.
	reading, listed  uint8
	doomed, departed bool // the deletion of the object was sent; has taken effect
}

type splitRules struct{ childFirst, opensEarly, opensEmpty, sweepsAlone, listsFirst bool }

func (r splitRules) next(f family, yield func(step[family])) {
	do := func(label string, change func(*family)) {
		n := f
		change(&n)
		yield(step[family]{n, label, n.wrong()})
	}
	for i, v := range f.v {
		name := fmt.Sprint("volume ", i, " ")
		unborn := i+1 < len(f.v) && !f.v[i+1].exists
		switch {
		case !v.exists && r.opensEmpty && f.v[i-1].child:
			do(name+"is opened empty", func(n *family) { n.v[i] = volume{exists: true, has: true} })
		case !v.exists:
		case !v.serving && (!v.child || !unborn || r.opensEarly):
			do(name+"opens", func(n *family) { n.v[i].serving = true })
		case v.serving:
			do(name+"closes, or its owner dies", func(n *family) { n.v[i].serving = false })
		}
		if v.serving && v.has && f.acknowledged < 2 {
			do(name+"acknowledges a write", func(n *family) { n.v[i].writes++; n.acknowledged++ })
		}
		if v.serving {
			do(name+"makes a checkpoint without the old bytes", func(n *family) { n.v[i].refers, n.v[i].fork = false, false })
		}
		if v.exists && !v.serving && v.has && i+1 < len(f.v) {
			do(name+"commits the split", func(n *family) { n.v[i].has, n.v[i].child, n.v[i].fork = false, true, true })
		}
		if unborn && (v.fork || r.childFirst && v.has && !v.serving) {
			do(name+"creates its child", func(n *family) { n.v[i+1] = volume{exists: true, has: true, refers: v.refers, writes: v.writes} })
		}
	}
	r.sweepSteps(f, do)
}

func (r splitRules) sweepSteps(f family, do func(string, func(*family))) {
	if f.doomed {
		do("the object is deleted", func(n *family) { n.departed = true })
		return
	}
	if f.reading == 0 {
		do("a sweep begins", func(n *family) {
			for n.reading, n.listed = 1, 0; int(n.listed) < len(n.v) && n.v[n.listed].exists; {
				n.listed++
			}
		})
		return
	}
	v := f.v[f.reading-1]
	do(fmt.Sprint("the sweep reads the checkpoint of volume ", f.reading-1), func(n *family) {
		more := v.child && !r.sweepsAlone
		if r.listsFirst {
			more = f.reading < f.listed
		}
		switch {
		case !v.exists || v.refers:
			n.reading = 0
		case more:
			n.reading++
		default:
			n.doomed = true
		}
	})
}

func (f *family) wrong() string {
	for i, v := range f.v {
		switch {
		case v.refers && f.departed:
			return "a volume has lost bytes"
		case v.has && v.writes != f.acknowledged:
			return "a volume has the partition, and lacks an acknowledged write"
		case v.child && !v.fork && !f.v[i+1].exists:
			return "the partition is in no volume"
		}
	}
	return ""
}

func TestSplits(t *testing.T) {
	for _, c := range []struct {
		name string
		splitRules
	}{
		{"the design", splitRules{}},
		{"the child is created before the parent commits", splitRules{childFirst: true}},
		{"the parent opens before the child exists", splitRules{opensEarly: true}},
		{"a missing volume is opened empty", splitRules{opensEmpty: true}},
		{"the sweep reads only its own checkpoint", splitRules{sweepsAlone: true}},
		{"the sweep lists the volumes first", splitRules{listsFirst: true}},
	} {
		states, run := explore(family{v: [3]volume{{exists: true, has: true, refers: true}}}, c.next)
		report(t, "split: "+c.name, c.splitRules != splitRules{}, states, run)
	}
}
