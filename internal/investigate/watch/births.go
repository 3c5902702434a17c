package watch

import (
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
)

// births counts producer ids for as long as the watch runs. Every probe that the watch makes must be added, in the order
// of their times, so that its own ids are not counted. The zero value is ready to use.
type births struct {
	model   evidence.IDModel
	walk    past.IDWalk
	shown   float64 // never falls
	carried float64 // the count before walk began
}

// known reports whether ids are handed out in a way that can be counted, and a probe has received one.
func (b *births) known() bool { return b.walk.Brokers() > 0 }

// round adds the probes of one scan, which has found the given model. If that is unknown, the previous one applies.
func (b *births) round(model evidence.IDModel, probes []evidence.CounterProbe) {
	if model != evidence.IDsUnknown && model != b.model || !b.known() {
		if model != evidence.IDsUnknown {
			b.model = model
		}
		b.walk, b.carried = past.NewIDWalk(b.model, probes...), b.shown
	}
	if b.model != evidence.IDsInBlocks && b.model != evidence.IDsGlobal {
		return
	}
	for _, p := range probes {
		if p.PID < 0 {
			continue
		}
		if b.walk.EndsAt(p) {
			b.walk, b.carried = past.NewIDWalk(b.model, p), max(b.shown, b.carried+b.walk.Count())
		}
		b.walk.Add(p)
	}
	b.shown = max(b.shown, b.carried+b.walk.Count())
}
