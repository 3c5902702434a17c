package past

import (
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/evidence"
)

// An IDWalk counts the producer ids that a cluster handed out between probes, excluding the probes' own. It keeps only
// one id for each broker, so it can follow a cluster for any time.
//
// With ids in blocks, a broker that is seen in two blocks has handed out the rest of one and the start of the other.
type IDWalk struct {
	model       evidence.IDModel
	last        map[int32]int64 // each broker's latest id
	probes      int64
	least, most int64
	base        int64   // the highest block at the start
	met         int64   // the number of blocks above base in which a probe fell
	inBlocks    float64 // the ids that were handed out from the blocks in which a probe fell
}

// NewIDWalk returns a walk that starts when the given probes were made. It does not add them.
func NewIDWalk(model evidence.IDModel, first ...evidence.CounterProbe) IDWalk {
	w := IDWalk{model: model, last: map[int32]int64{}}
	for _, p := range first {
		w.base = max(w.base, p.PID/blockSize)
	}
	return w
}

// Brokers returns the number of brokers whose probes were added.
func (w *IDWalk) Brokers() int { return len(w.last) }

// EndsAt reports whether there is a discontinuity before p, which no count may span. Ids leap when Ottla starts or
// another broker takes over, and fall when a cluster is recreated.
func (w *IDWalk) EndsAt(p evidence.CounterProbe) bool {
	before, seen := w.last[p.Broker]
	fell := (seen && p.PID <= before) || (w.model == evidence.IDsGlobal && p.PID < w.most-blockSize)
	return w.probes > 0 && (fell || p.PID-w.most >= evidence.RestartJump)
}

// Add adds the next probe, which must have received an id.
func (w *IDWalk) Add(p evidence.CounterProbe) {
	before, seen := w.last[p.Broker]
	switch block := p.PID / blockSize; {
	case !seen && len(w.last) == evidence.BrokersMax:
		return
	case seen && before/blockSize == block:
		w.inBlocks += float64(p.PID - before - 1)
	case seen:
		w.inBlocks += float64(blockSize - 1 - before%blockSize + p.PID%blockSize)
		w.met += int64(calc.OneIf(block > w.base))
	case block > w.base: // The used part of an older block may precede the walk.
		w.inBlocks += float64(p.PID % blockSize)
		w.met++
	}
	w.probes++
	if w.probes == 1 || p.PID < w.least {
		w.least = p.PID
	}
	w.last[p.Broker] = p.PID
	w.most = max(w.most, p.PID)
}

// unmet returns the number of blocks that were fetched during the walk, but in which no probe fell.
func (w *IDWalk) unmet() float64 { return float64(max(w.most/blockSize-w.base-w.met, 0)) }

// Count returns the number of ids. Each broker may hold a block that it has fetched ahead, so with ids in blocks the
// count is too low by up to one block for each broker. It is too high by the ids that a broker's restart drops.
func (w *IDWalk) Count() float64 {
	if w.model == evidence.IDsGlobal {
		return float64(w.most-w.least) - float64(max(w.probes-1, 0))
	}
	return w.inBlocks + blockSize*max(w.unmet()-float64(w.Brokers()), 0)
}
