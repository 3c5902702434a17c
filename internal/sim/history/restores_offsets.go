package history

import (
	"strconv"

	"ottla/internal/sim/ledger"
)

// raisedOffset is below the start of the log on the source of a restore, which gives the group that start instead.
type raisedOffset struct {
	source *ledger.Client // still reads the lower offset
	start  string
}

type raisedOffsets map[*ledger.Value]raisedOffset

// offsetsToRaise reads the offsets of a restored topic from its source. A move raises none.
func (h *simHistory) offsetsToRaise(source *ledger.Client, x *topicRestore) (raisedOffsets, error) {
	if x.isMove() {
		return nil, nil
	}
	raised := raisedOffsets{}
	for _, v := range h.AllValues() {
		if v.Topic != x.topic || v.Kind != "offset" {
			continue
		}
		copied, atStart, err := offsetOfCopy(source, v)
		if err != nil {
			return nil, err
		}
		if !atStart {
			continue
		}
		log, err := source.Consume(v.Place)
		if err != nil {
			return nil, err
		}
		if start := strconv.FormatInt(log.Start, 10); start != copied {
			raised[v] = raisedOffset{source, start}
		}
	}
	return raised, nil
}

func (h *simHistory) expectRaised(raised raisedOffsets) {
	for _, v := range h.AllValues() {
		if r, isRaised := raised[v]; isRaised {
			h.SetKnown(v, r.start)
		}
	}
}
